-- Run this as an administrator, after creating the user "gauge".
CREATE TABLE levels (
  effect_key     text PRIMARY KEY,  -- with content_digest, it keeps a retry from adding a row
  content_digest bytea NOT NULL,
  gauge          text NOT NULL,
  measured_at    timestamptz NOT NULL,
  level_m        numeric(5,3),
  water_c        numeric(3,1)
);

GRANT SELECT, INSERT ON levels TO gauge;
