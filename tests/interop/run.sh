#!/usr/bin/env bash
# Tests holdfast against servers that this Debian release does not package, and on other architectures. Prints a table.
#
#     tests/interop/run.sh [--no-install] [NAME]...
#
# NAME is one of these; the default is all of them.
#
#     nats-2.10, nats-newest   nats-server from Debian 13 and unstable
#     nats-go, nats-cli        nats.go and the `nats` command as clients of the NATS listener; need Go
#     nats-js-2, nats-js-3     likewise nats.js from npm; need node and npm
#     nats-py                  likewise nats.py from PyPI; needs python3-venv
#     jnats                    likewise the Java client from Maven Central; needs Maven and JDK 17 or later
#     nats-rust                likewise async-nats from crates.io; needs cargo
#     mysql, minio             Oracle MySQL and MinIO from conda-forge; needs micromamba, mamba or conda
#     seaweedfs, garage        SeaweedFS and Garage from conda-forge, for the join of large files
#     duckdb                   DuckDB reads the batched objects that MinIO holds; both from conda-forge
#     opensearch               OpenSearch from conda-forge, for the responses of its bulk API
#     prometheus               Prometheus 3 from Debian unstable, for remote write 2.0
#     node-red                 Node-RED and its InfluxDB node from npm; needs node and npm
#     ntfy                     ntfy from conda-forge, for notifications
#     coherence                Oracle Coherence CE from Maven Central; needs Maven and JDK 17 or later
#     hivemq                   the MQTT broker HiveMQ CE, likewise
#     oracle-nosql             no server: compares holdfast's codec with Oracle's SDK; needs node and npm
#     recipes                  the recipes with modpoll, Bugsink and SDKs from PyPI; needs root and python3-venv
#     arm64, armhf             cross-builds the package and the portable archives, and tests them under qemu-user
#
# The servers are unpacked into a cache; delete its directory to get newer versions. --no-install leaves system packages
# alone. HOLDFAST_CMAKE_ARGS holds further arguments for CMake. The exit status is 0 only if every name could be tested
# and no test failed.
set -euo pipefail
cd "$(dirname "$0")/../.."
. packaging/packages.sh
. tests/interop/servers.sh

install=yes
servers=()
for argument in "$@"; do
  case "$argument" in
    --no-install) install=no ;;
    nats-2.10 | nats-newest | mysql | minio | seaweedfs | garage | duckdb | oracle-nosql | coherence | hivemq)
      servers+=("$argument") ;;
    nats-go | nats-cli | nats-js-2 | nats-js-3 | nats-py | jnats | nats-rust) servers+=("$argument") ;;
    opensearch | ntfy | prometheus | node-red | recipes | arm64 | armhf) servers+=("$argument") ;;
    -h | --help) sed -n '2,/^set /s/^# \{0,1\}//p' "$0"; exit 0 ;;
    *) die "unknown argument '$argument'; see tests/interop/run.sh --help" ;;
  esac
done
[ ${#servers[@]} -gt 0 ] ||
  servers=(nats-2.10 nats-newest mysql minio seaweedfs garage duckdb opensearch oracle-nosql coherence hivemq recipes
    nats-go nats-cli nats-js-2 nats-js-3 nats-py jnats nats-rust ntfy prometheus node-red arm64 armhf)
purposes=()
for server in "${servers[@]}"; do
  if [[ $server == arm* ]]; then purposes+=("cross-$server" deb emulate); fi
done
[ "$install" = no ] || install_packages build test test-extended "${purposes[@]}"
export PATH="$PATH:/usr/sbin"

# Downloads a server. Sets `version`, the test `programs`, and the `environment` that points them at the server.
# For an architecture, builds the `package` instead. For a client of the NATS listener, sets its command, `client`.
prepare() {
  local directory suite=sid
  case "$1" in
    nats-go)
      version=1.56.0
      directory=$(build_with_go nats-go "github.com/nats-io/nats.go@v$version" tests/interop/nats/client.go) || return
      programs=(holdfast) client=("$directory/program") ;;
    nats-cli)
      version=0.5.0
      directory=$(build_with_go nats-cli "github.com/nats-io/natscli/nats@v$version") || return
      programs=(holdfast) client=(tests/interop/nats/client.sh "$directory/program") ;;
    nats-js-*)
      local modules=(nats@2.29.3)
      [ "$1" = nats-js-2 ] || modules=(@nats-io/{jetstream,transport-node}@3.3.0)
      version=${modules[0]##*@}
      directory=$(install_from_npm "${modules[@]}") || return
      programs=(holdfast)
      client=(env "NODE_PATH=$directory/node_modules" node tests/interop/nats/client.js "${1##*-}") ;;
    nats-py)
      version=2.17.0
      directory=$(install_with_pip "nats-py==$version") || return
      programs=(holdfast) client=("$directory/bin/python" -B tests/interop/nats/client.py) ;;
    jnats)
      directory=$(install_from_maven jnats) || return
      version=$(basename "$directory"/lib/jnats-*.jar .jar | cut -d- -f2)
      programs=(holdfast) client=(java -cp "$directory/classes:$directory/lib/*" Client) ;;
    nats-rust)
      version=$(sed -En 's/^async-nats.*"=([0-9.]+)".*/\1/p' tests/interop/nats/rust/Cargo.toml)
      directory=$(build_with_cargo nats-rust tests/interop/nats/rust) || return
      programs=(holdfast) client=("$directory/debug/program") ;;
    nats-*)
      [ "$1" = nats-newest ] || suite=trixie
      directory=$(unpack_from_debian "$suite" nats-server) || return
      version=$("$directory/usr/sbin/nats-server" --version | sed 's/.* v//') || return
      environment=("HOLDFAST_NATS_SERVER=$directory/usr/sbin/nats-server")
      programs=(forwarder_nats_{upstream,target,bucket,connection}_test appliance_{nats_source,source_history}_test
        appliance_{low_wear,removal_watch}_test
        integration_{nats_source,listener_replies,reused_keys,certify,fleet,format_v1,setup}_test) ;;
    mysql)
      directory=$(install_from_conda_forge mysql-server mysql-client) || return
      version=$("$directory/bin/mysqld" --version | sed -E 's/.* Ver ([^ ]+).*/\1/') || return
      environment=("HOLDFAST_MYSQL_DIR=$directory" 'GTEST_FILTER=*Mariadb*:Mysql.*')
      programs=(forwarder_sql_{value,deployment,target,fault}_test integration_certify_sql_test) ;;
    minio)
      directory=$(install_from_conda_forge minio-server) || return
      version=$(basename "$directory"/conda-meta/minio-server-*.json | cut -d- -f3 | cut -d. -f1-3)
      environment=("HOLDFAST_MINIO=$directory/bin/minio" 'GTEST_FILTER=Minio.*:*/Minio-*DuckDb*')
      programs=(integration_http_endpoints_test forwarder_s3_join_test) ;;
    seaweedfs)
      directory=$(install_from_conda_forge seaweedfs) || return
      version=$(basename "$directory"/conda-meta/seaweedfs-*.json | cut -d- -f2)
      environment=("HOLDFAST_SEAWEEDFS=$directory/bin/weed" 'GTEST_FILTER=*/SeaweedFs')
      programs=(forwarder_s3_join_test) ;;
    garage)
      directory=$(install_from_conda_forge garage) || return
      version=$(basename "$directory"/conda-meta/garage-*.json | cut -d- -f2)
      environment=("HOLDFAST_GARAGE=$directory/bin/garage" 'GTEST_FILTER=*/Garage')
      programs=(forwarder_s3_join_test) ;;
    duckdb)
      directory=$(install_from_conda_forge duckdb-cli minio-server) || return
      version=$("$directory/bin/duckdb" --version | sed -E 's/^v([^ ]+).*/\1/') || return
      environment=("HOLDFAST_MINIO=$directory/bin/minio" "HOLDFAST_DUCKDB=$directory/bin/duckdb"
        'GTEST_FILTER=Minio.DuckDb*')
      programs=(integration_http_endpoints_test) ;;
    opensearch)
      directory=$(install_from_conda_forge opensearch) || return
      version=$(basename "$directory"/conda-meta/opensearch-*.json | cut -d- -f2)
      # The package lacks these empty folders, and the server's user cannot create them.
      mkdir -p "$directory"/libexec/opensearch/{plugins,extensions} || return
      environment=("HOLDFAST_OPENSEARCH=$directory")
      programs=(integration_http_bulk_test) ;;
    prometheus)
      directory=$(unpack_from_debian sid prometheus) || return
      version=$("$directory/usr/bin/prometheus" --version | sed -En '1s/.*version ([0-9.]+).*/\1/p') || return
      environment=("PATH=$directory/usr/bin:$PATH" 'GTEST_FILTER=RemoteWrite.*')
      programs=(integration_recipes_test) ;;
    node-red)
      version=4.1.18
      directory=$(install_from_npm "node-red@$version" node-red-contrib-influxdb@0.7.0) || return
      environment=("HOLDFAST_NODE_MODULES=$directory/node_modules" 'GTEST_FILTER=NodeRed.*')
      programs=(integration_recipes_test) ;;
    ntfy)
      directory=$(install_from_conda_forge ntfy) || return
      version=$(basename "$directory"/conda-meta/ntfy-*.json | cut -d- -f2)
      programs=(holdfast) ;;
    oracle-nosql)
      version=5.5.4
      directory=$(install_from_npm "oracle-nosqldb@$version") || return
      environment=("HOLDFAST_NOSQL_SDK=$directory/node_modules/oracle-nosqldb")
      programs=(forwarder_nosql_codec_test) ;;
    coherence)
      directory=$(install_from_maven coherence) || return
      version=$(basename "$directory"/lib/coherence-json-*.jar .jar | cut -d- -f3)
      environment=("HOLDFAST_COHERENCE=$directory" 'GTEST_FILTER=*Coherence*')
      programs=(forwarder_{coherence_target,target_contract}_test integration_coherence_test) ;;
    hivemq)
      directory=$(install_from_maven hivemq) || return
      version=$(basename "$directory"/lib/hivemq-community-edition-embedded-*.jar .jar | cut -d- -f5)
      # The other cases need Mosquitto's settings or its log.
      local cases=('*.EveryRecordIsReportedOnce*/Mqtt*' '*.PayloadsOfAllKinds*/Mqtt5' 'MqttResponses.NoSubscriber*'
        'Subscriber.Message_*' 'Subscriber.RetainedMessage_*' 'Subscriber.OversizeMessage*'
        'MqttSubscription.RepeatedKills*' 'MqttDevice.KillsAndABrokerRestart*')
      environment=("HOLDFAST_HIVEMQ=$directory" "GTEST_FILTER=$(IFS=: && echo "${cases[*]}")")
      programs=(forwarder_{mqtt_target,target_contract}_test appliance_mqtt_source_test
        integration_mqtt_{target,subscriber}_test) ;;
    recipes) version=- programs=(holdfast) ;;
    arm*)
      [ "$1" != "$(dpkg --print-architecture)" ] || { say "cannot emulate $1 on $1; use tests/run.sh"; return 1; }
      package=$(packaging/build_deb.sh --no-install --arch "$1") || return
      cmake --build "build/deb-$1" -j "$(build_jobs)" --target portability_tests || return
      version=$(dpkg-deb -f "$package" Version)
      programs=(integration_format_v1_test) ;;
  esac
}

run_tests() {
  case "$1" in
    nats-go | nats-cli | nats-js-* | nats-py | jnats | nats-rust)
      tests/interop/nats/listener_cases.py build/dev/holdfast "${client[@]}" ;;
    recipes) tests/interop/recipes.sh build/dev/holdfast ;;
    ntfy)
      HOLDFAST_NTFY=$(cache_dir)/interop/ntfy/bin/ntfy \
        tests/integration/notify/notify_cases.py build/dev/holdfast ntfy ;;
    arm*) tests/interop/emulate.sh "$package" "build/deb-$1" build/dev ;;
    *)
      env "${environment[@]}" ctest --test-dir build/dev --verbose --no-tests=error -j "$((4 * $(nproc)))" \
        -R "^($(IFS='|' && echo "${programs[*]}"))" ;;
  esac
}

row() { printf '%-13s %-12s %6s %6s %7s  %s\n' "$@"; }
# count RESULT LOG: the test cases that ended with this result.
count() { grep -cE "\[ +$1 +\] .* \([0-9]+ ms\)\$" "$2" || true; }

read -ra options <<<"${HOLDFAST_CMAKE_ARGS:-}"
cmake --preset dev "${options[@]}" >/dev/null
mkdir -p build/interop
status=0
table=("$(row name version passed failed skipped result)")
for server in "${servers[@]}"; do
  if ! prepare "$server"; then
    table+=("$(row "$server" - - - - 'NOT RUN: it could not be installed or built (see above)')")
    status=1
    continue
  fi
  cmake --build build/dev -j "$(build_jobs)" --target "${programs[@]}"
  say "testing against $server $version"
  log=build/interop/$server.log
  result=ok
  if ! run_tests "$server" >"$log" 2>&1 || [ "$(count OK "$log")" -eq 0 ]; then
    result="FAILED: see $log"
    status=1
  fi
  table+=("$(row "$server" "$version" "$(count OK "$log")" "$(count FAILED "$log")" "$(count SKIPPED "$log")" "$result")")
done
printf '%s\n' '' "${table[@]}" '' "Logs, with the reason for each skip: build/interop. Servers: $(cache_dir)/interop."
exit "$status"
