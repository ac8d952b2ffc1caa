#!/usr/bin/env bash
# Follows docs/guides/json-to-sql.md with PostgreSQL.
#     check_guide_json_to_sql.sh PROGRAM        77 = skipped
# shellcheck disable=SC2033  # after sudo, holdfast is the program and not the function
set -euo pipefail
# shellcheck source=tests/packaging/reader.sh
. "$(dirname "$0")/reader.sh"
# shellcheck source=tests/packaging/servers.sh
. "$(dirname "$0")/servers.sh"
require initdb psql jq
read_page docs/guides/json-to-sql.md

post() { curl -fsS -o /dev/null -d "$2" "http://127.0.0.1:8080/pump/$1"; }

machine reader
start_postgres
create_plant
follow "$(commands '1. Map the fields')"
follow_console "$(block '2. Preview the row')"
follow "$(commands '3. Create the tables')"
follow_console "$(block '4. Check the result')"
expect_now 'pump.7|t|t' sql "SELECT subject, raw = '$(<sample.json)', site <> '' AND recorded_at IS NOT NULL
  FROM readings"

echo "A value that does not fit"
post 7 "$(quoted '{"motor":{"temp":"hot"}}')"
# The record's size includes the site, and so the host's name.
also_varies='s/[0-9-]{10} [0-9:]{8}Z/TIME/g; s/[0-9]+ B\b/N B/g'
follow_console "$(block 'If a value does not fit')"
post 8 '{"motor":{"temp":22.5}}'
expect_soon 1 audited box quarantined
sql 'ALTER TABLE readings ALTER temp TYPE text'
sed -i '/^types/s/"real"/"text"/' box/holdfast.toml
follow "$(quoted 'holdfast reload -c box')"
follow "$(quoted 'holdfast quarantine requeue all -c box')"
expect_soon $'7|21.5\n7|hot\n8|22.5' sql 'SELECT pump, temp FROM readings ORDER BY 1, 2'
all_blocks_were_used
