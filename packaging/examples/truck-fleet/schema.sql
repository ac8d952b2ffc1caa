-- Run this as an administrator, after creating the user "hub".
CREATE TABLE readings (
  effect_key     text PRIMARY KEY,      -- with content_digest, it keeps a retry from adding a row
  content_digest bytea NOT NULL,
  truck          text NOT NULL,
  received_at    timestamptz NOT NULL,  -- on the truck, however late the row arrives
  clock          text NOT NULL,         -- 'untrusted' if received_at may be wrong
  odometer_km    integer,
  speed_km_h     numeric(4,1)
);

GRANT SELECT, INSERT ON readings TO hub;
