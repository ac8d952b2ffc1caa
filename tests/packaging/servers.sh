# shellcheck shell=bash
# The servers that the manual's examples name. Sourced after private_machine.sh.
for directory in /usr/lib/postgresql/*/bin; do PATH=$directory:$PATH; done
printf '127.0.0.1 localhost hub.example ingest.example\n' >/run/test/hosts
mount --bind /run/test/hosts /etc/hosts

start_postgres() {
  install -d -o postgres /run/postgresql /run/test/postgres
  as_user postgres initdb --no-sync --locale C --encoding UTF8 --auth-local peer --auth-host scram-sha-256 \
    /run/test/postgres >/dev/null
  as_user postgres pg_ctl start --silent -D /run/test/postgres -l /run/test/postgres/log \
    -o '-h 127.0.0.1 -c TimeZone=UTC'
}
# sql STATEMENTS: runs them in the database plant.
sql() { sudo -u postgres psql -qAt plant -c "$1"; }
# has_rows QUERY ROWS
has_rows() { gives "$2" sql "$1"; }
# The user and the database of the first project.
create_plant() {
  sudo -u postgres psql -q -c "CREATE USER holdfast PASSWORD 'secret'" -c 'CREATE DATABASE plant OWNER holdfast'
}

start_influxdb() {
  local here=/run/test/influxdb
  # Debian's build has its own name for the reporting switch.
  printf '%s\n' 'reporting-disabled = true' 'reporting-enabled = false' '[meta]' "dir = '$here/meta'" \
    '[data]' "dir = '$here/data'" "wal-dir = '$here/wal'" '[monitor]' 'store-enabled = false' >$here.conf
  influxd -config $here.conf >$here.log 2>&1 &
  eventually curl -sf http://localhost:8086/ping || fail "InfluxDB did not start"
}

# Logs its subscriptions in /run/test/mosquitto.log.
start_mosquitto() {
  mosquitto -v >/run/test/mosquitto.log 2>&1 &
  mosquitto_pid=$!
  eventually mosquitto_pub -t ready -n 2>/dev/null || fail "Mosquitto did not start"
}
stop_mosquitto() { kill "$mosquitto_pid" && wait "$mosquitto_pid"; }

# Serves https://ingest.example, and logs each request in /run/test/nginx/posts.
start_https_server() {
  local here=/run/test/nginx
  mkdir $here
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ingest.example \
    -addext subjectAltName=DNS:ingest.example -keyout $here/key.pem -out $here/cert.pem 2>/dev/null
  cat $here/cert.pem >>/etc/ssl/certs/ca-certificates.crt
  # nginx reads a body only to pass it on.
  cat >$here/nginx.conf <<CONF
pid $here/pid;
events {}
http {
  $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $here/$kind;"; done)
  log_format posts escape=none '\$request_method \$uri \$http_holdfast_subject \$request_body';
  access_log off;
  server {
    listen 443 ssl;
    ssl_certificate $here/cert.pem;
    ssl_certificate_key $here/key.pem;
    access_log $here/posts posts;
    location / { proxy_pass http://127.0.0.1:81; }
  }
  server { listen 127.0.0.1:81; return 204; }
}
CONF
  nginx -e /run/test/nginx.log -c $here/nginx.conf
}
# The subject and the body of each POST, sorted.
posts() { sed -n 's/^POST [^ ]* //p' /run/test/nginx/posts | sort; }
