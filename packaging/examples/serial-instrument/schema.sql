-- Run this as an administrator, after creating the user "buoy".
CREATE TABLE sentences (
  effect_key     text PRIMARY KEY,  -- with content_digest, it keeps a retry from adding a row
  content_digest bytea NOT NULL,
  site           text NOT NULL,
  instrument     text NOT NULL,
  received_at    timestamptz NOT NULL,
  sentence       text NOT NULL
);

CREATE TABLE logs (
  effect_key     text PRIMARY KEY,
  content_digest bytea NOT NULL,
  site           text NOT NULL,
  logged_at      timestamptz NOT NULL,
  program        text,
  severity       text,
  message        text
);

GRANT SELECT, INSERT ON sentences, logs TO buoy;
