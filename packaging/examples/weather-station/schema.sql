-- Run this as an administrator, after creating the user "station".
CREATE TABLE readings (
  effect_key       text PRIMARY KEY,  -- with content_digest, it keeps a retry from adding a row
  content_digest   bytea NOT NULL,
  station          text NOT NULL,
  received_at      timestamptz NOT NULL,
  clock            text NOT NULL,     -- 'untrusted' if received_at may be wrong
  temperature_c    numeric(4,1),
  humidity_percent numeric(4,1),
  wind_m_s         numeric(4,1),
  rain_mm          numeric(5,1)
);

GRANT SELECT, INSERT ON readings TO station;
