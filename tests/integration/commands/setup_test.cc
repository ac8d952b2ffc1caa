// `holdfast init` and `holdfast send`, and the commands of the README, docs/guides/nats.md and
// docs/reference/sources/mqtt.md.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <future>
#include <set>
#include <sstream>
#include <thread>

#include "appliance/base/http/listen_address.h"
#include "appliance/base/json.h"
#include "appliance/base/quoting.h"
#include "appliance/service/config/config_file.h"
#include "spool/fs/posix_file.h"
#include "tests/integration/shell.h"
#include "tests/support/document.h"
#include "tests/support/loop_disk.h"
#include "tests/support/mosquitto.h"
#include "tests/support/net/nats_socket.h"
#include "tests/support/pattern.h"
#include "tests/support/program.h"
#include "tests/support/servers/http_stub.h"
#include "tests/support/servers/jetstream_client.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {
namespace {

std::vector<SeenMessage> arrived(const NatsServer& server, const std::string& stream, std::uint64_t count) {
  JetStreamClient client(server.url());
  EXPECT_TRUE(eventually([&] { return client.stream(stream).messages >= count; }, kLimit, kPause));
  return client.read_all(stream);
}

TEST(QuickStart, ReadmeCommands_DeliverAMessageWithoutRoot) {
  std::jthread([] {
    if (!enter_private_network() && !(can_listen({"127.0.0.1", 8080}) && can_listen({"127.0.0.1", 8480})))
      GTEST_SKIP() << "port 8080 or 8480 is in use, and a private network takes root";
    Shell shell;
    shell.drop_root();
    const Lines commands = page_commands("README.md");
    const auto tail = std::ranges::find(commands, "holdfast tail -c box &");
    ASSERT_NE(tail, commands.end());
    shell.follow({commands.begin(), tail});
    shell.ok("exec >tail.log 2>&1; " + *tail);  // it ends with the service
    ASSERT_TRUE(eventually([&] { return !file_text(shell / "tail.log").empty(); }, kLimit, kPause));
    ASSERT_EQ(shell.follow({tail + 1, commands.end()}), "21.5");
    EXPECT_TRUE(eventually([&] { return file_text(shell / "tail.log").ends_with(" pump.7 21.5\n"); }, kLimit, kPause));
    shell.expect_clean_check();
    // A directory on tmpfs has warnings, so the page's state depends on the machine.
    const std::string site = load_config(shell / "box/holdfast.toml").config.appliance.site;
    const auto page_is_up = [&] {
      return shell.run("curl -fs http://127.0.0.1:8480/").out.find(site) != std::string::npos;
    };
    EXPECT_TRUE(eventually(page_is_up, kLimit, kPause));
  }).join();
}

TEST(QuickStart, InstallPageCommands_CreateBothStreamsAndDeliver) {
  const NatsServer edge, hub;
  Shell shell;
  Lines commands = page_commands("docs/guides/nats.md");
  for (std::string& command : commands)
    command = replaced(command, {{"nats://127.0.0.1:4222", edge.url()},
                                 {"tls://hub.example:4222", hub.url()},
                                 {"127.0.0.1:8481", free_address()},
                                 {"init box", "init box --web " + free_address()}});
  ASSERT_EQ(shell.follow(commands), "hello\n");
  shell.expect_clean_check();
  EXPECT_TRUE(JetStreamClient(edge.url()).stream("TELEMETRY").work_queue);
  EXPECT_NE(file_text(shell / "box/holdfast.toml").find("\n#low_wear = true"), std::string::npos);
  EXPECT_EQ(file_text(shell / "reader/holdfast.toml").find("low_wear"), std::string::npos);
  EXPECT_EQ(JetStreamClient(hub.url()).stream("TELEMETRY").subjects, Lines{"telemetry.>"});
}

TEST(Init, PrintedCommands_WorkWithAwkwardNames) {
  Shell shell;
  const std::string box = "-it's \"${HOME}\" $(touch x) \\ #ü", out = "o'ut \"${UNSET}\" $${A} `touch x` \\n é";
  const std::string site = "a\"b\\${c}'";
  const std::string output =
      shell.init(fmt::format("--to {} --site {} -- {}", shell_word(out), shell_word(site), shell_word(box)));
  shell.expect_clean_check("./" + box);
  EXPECT_EQ(load_config(shell / box + "/holdfast.toml").config.appliance.site, site);
  EXPECT_TRUE(shell.follow(printed_commands(output)).ends_with(":21.5\n"));
  EXPECT_EQ(files_below(shell / out), Texts{"21.5"});
  EXPECT_FALSE(fs::exists(shell / "x"));
}

TEST(Init, FileTarget_KeepsCapitalsReadable_AndIsCertified) {
  Shell shell;
  shell.init("box --to ./out");
  const std::string report = shell.ok("holdfast certify -c box/holdfast.toml --target out --subject tele.Pump1 --json");
  EXPECT_EQ(parse_json(report).value_or(Json())["safety"].text(), "safe") << report;
  EXPECT_EQ(shell.follow({"holdfast run -c box/holdfast.toml",
                          "printf 21.5 | holdfast send tele.Pump1.SENSOR -c box/holdfast.toml",
                          "cat out/tele/Pump1/SENSOR/*"}),
            "21.5");
}

TEST(Init, DeepDirectory_GetsAShortSocketPath) {
  Shell shell;
  const std::string box = std::string(120, 'd') + "/box";
  const std::string output = shell.init(box + " --to out");
  shell.expect_clean_check(box);
  EXPECT_TRUE(shell.follow(printed_commands(output)).ends_with(":21.5\n"));
  shell.stop();
  const fs::path socket = load_config(shell / box + "/holdfast.toml").config.control.socket;
  EXPECT_TRUE(fs::remove(socket));
  fs::remove(socket.parent_path());
}

TEST(Init, SmallDisk_GetsLimitsThatFit_AndATinyOneIsRefused) {
  const LoopDisk small(64), tiny(16);
  if (!small.mounted() || !tiny.mounted()) GTEST_SKIP() << small.trouble() << tiny.trouble();
  Shell shell;
  const std::string output = shell.init(small.path() + "/box --to out");
  shell.expect_clean_check(small.path() + "/box");
  EXPECT_TRUE(shell.follow(printed_commands(output)).ends_with(":21.5\n"));
  const ProgramAnswer refused = shell.run("holdfast init " + tiny.path() + "/box --to out");
  EXPECT_EQ(refused.code, 1);
  EXPECT_CONTAINS(refused.err, "a spool needs");
}

TEST(Init, Tmpfs_IsRefused_UnlessATrialIsAskedFor) {
  Shell shell;
  if (shell.run("unshare -m mount -t tmpfs none .").code != 0) GTEST_SKIP() << "mounting a tmpfs takes root";
  for (const char* command : {"init", "gateway init --spool"}) {
    const ProgramAnswer refused = shell.run(fmt::format(
        "mkdir -p ram && unshare -m sh -c 'mount -t tmpfs none ram && holdfast {} ram/box --to out'", command));
    EXPECT_EQ(refused.code, 2);
    EXPECT_CONTAINS(refused.err, "--allow-unsafe-fs");
    EXPECT_FALSE(fs::exists(shell / "out"));
  }
  const std::string output = shell.ok(
      "unshare -m sh -c 'mount -t tmpfs none ram && holdfast init ram/box --to out --allow-unsafe-fs && "
      "holdfast check -c ram/box/holdfast.toml 2>&1 && grep ^allow ram/box/holdfast.toml'");
  EXPECT_CONTAINS(output, "Warning: this directory is on tmpfs");
  EXPECT_CONTAINS(output, "allow_unsafe_fs = true");
  EXPECT_EQ(output.find("(warning)"), std::string::npos) << output;
}

TEST(Init, ExistingFiles_AreNeverOverwritten) {
  Shell shell;
  for (const std::string name : {"holdfast.toml", "spool.key", "state", "devices.token", "api.login"}) {
    shell.ok("rm -rf box && mkdir box && printf mine > box/" + name);
    const ProgramAnswer answer = shell.run("holdfast init box --listen 0.0.0.0:8080 --to https://u:p@api.example/");
    EXPECT_EQ(answer.code, 1);
    EXPECT_CONTAINS(answer.err, "box/" + name + " already exists");
    EXPECT_EQ(files_below(shell.home()), Texts{"mine"});
  }
}

TEST(Init, DirectoryNamedLikeAServer_IsAcceptedWithAPrefixOrIfItExists) {
  Shell shell;
  shell.ok("mkdir old.example");
  int boxes = 0;
  for (const char* directory :
       {"./gateway", "./api.example.com/ingest", "old.example/in", "out.d", ".out", "s3/copy"}) {
    shell.init(fmt::format("box{} --to {}", ++boxes, directory));
    EXPECT_TRUE(fs::is_directory(fs::path(shell.home()) / directory)) << directory;
  }
}

TEST(Init, BadOptions_AreNamed_AndLeaveNothing) {
  Shell shell;
  for (const auto& [options, complaint] : Replacements{
           {"", "--to"},
           {"--to ''", "--to is empty"},
           {"--to ftp://hub.example", "--to has an unsupported scheme"},
           {"--to s3://bucket", "--to needs --endpoint"},
           {"--to s3://id:secret@Bucket --endpoint https://s3.example", "target.bucket must be"},
           {"--to s3://secret@bucket --endpoint https://s3.example", "lacks the key's id"},
           {"--to s3://bucket --endpoint http://s3.example", "--endpoint cannot be used"},
           {"--to s3://bucket --endpoint https://id:secret@s3.example", "--endpoint takes no login"},
           {"--to postgres://db.example/plant", "--to names no user"},
           {"--to postgres://u:secret@db.example", "--to names no database"},
           {"--to mysql://u:secret@db.example/plant/readings", "with --table"},
           {"--to 'postgres://u@db.example/plant?password=secret'", "unsupported query"},
           {"--to postgres://u:secret@db.example/plant --table 'a b'", "--table cannot be used"},
           {"--to postgres://u:secret@db.example/plant --column 'a\"b'", "--column cannot be used"},
           {"--to postgres://u:secret@db.example/plant --column 'a:int;'", "--column cannot be used"},
           {"--to postgres://u:secret@db.example/plant --column a=nothing", "--column cannot be used"},
           {"--to postgres://u:secret@db.example/plant --column :real", "--column must be"},
           {"--to out --follow", "--follow applies to files"},
           {"--to out --from /dev/ttyUSB7", "names a device"},
           {"--to out --from /etc/passwd", "add --follow"},
           {"--to out --from ./logs --split rows", "--split must be"},
           {"--to postgres://u:secret@db.example/plant --rows .", "--rows needs a --column"},
           {"--to postgres://u:secret@db.example/plant --rows a..b --column a", "--rows cannot be used"},
           {"--to out --column a", "need a postgres://"},
           {"--to out --region north", "need an s3://"},
           {"--to out --from postgres://u:secret@db.example/plant", "--from must be"},
           {"--to https://hub.example --gateway-key ''", "--gateway-key"},
           {"--to postgres://u:secret@db.example/plant --gateway-key k", "must be a URL like"},
           {"--to hub.example:4222", "--to needs a scheme"},
           {"--to http://u:secret@api.example/", "--to must use https://"},
           {"--to nats://u:secret@hub.example:99999", "--to has an invalid port"},
           {"--to nats:/hub.example", "--to needs a scheme"},
           {"--to api.example.com/ingest", "--to needs a scheme"},
           {"--to API.Example.COM", "--to needs a scheme"},
           {"--to localhost:9000/ingest", "--to needs a scheme"},
           {"--to localhost/ingest", "--to needs a scheme"},
           {"--to influxdb:8086/write", "--to needs a scheme"},
           {"--to 127.0.0.1/ingest", "--to needs a scheme"},
           {"--to '[::1]/ingest'", "--to needs a scheme"},
           {"--to u:secret@hub", "--to needs a scheme"},
           {"--to hub.example:data", "--to needs a scheme"},
           {"--to gateway", "--to needs a scheme"},
           {"--to s3", "--to needs a scheme"},
           {"--to '~/out'", "write $HOME"},
           {"--to a", "contains the key"},
           {"--to a/box", "contains the key"},
           {"--to /dev/null", "is not a directory"},
           {"--to a/box/state/out", "inside the state directory"},
           {"--to \"$(printf 'a\\033b')\"", "--to must be UTF-8"},
           {"--to \"$(printf 'a\\377b')\"", "--to must be UTF-8"},
           {"--to b/out --site 'truck 7'", "--site must be"},
           {"--to out --listen nowhere", "--listen must be"},
           {"--to out --listen 9000 --web :9000", "the same port"},
           {"--to out --from nats://edge.example", "--from needs --stream"},
           {"--to out --from https://edge.example --stream A", "--from must be"},
           {"--to out --from nats://edge.example --stream a.b", "--stream must be"},
           {"--to out --stream A", "add --from"},
           {"--to out --from edge.example:4222", "--from needs --stream"},
           {"--to out --from mqtt://edge.example --stream A", "add --from nats://"},
           {"--to out --from mqtt://edge.example --topics 'a/#/b'", "--topics must be"},
           {"--to out --from mqtt://edge.example --topics 'a/#,a/b'", "--topics cannot be used"},
           {"--to out --topics a", "add --from mqtt://"},
           {"--to mqtts://u:secret@hub.example/topic", "--to has a path"},
           {"--to mqtt://:secret@hub.example", "--to has an empty user name"},
           {"--to mqtt://localhost --from mqtt://127.0.0.1", "narrow --topics"},
           {"--to out --listen mqtts://:8883", "set tls_cert"},
           {"--to out --listen mqtt://hub.example", "--listen must be"},
           {"--to out --listen nats://127.0.0.1", "needs --stream NAME"},
           {"--to out --listen tls://:4222 --stream T", "set tls_cert"},
           {"--to out --listen 8080 --stream T", "--listen nats://ADDRESS"},
           {"--to nats://localhost:1 --listen nats://127.0.0.1:1 --stream T", "no record would leave this device"},
           {"--to out --from mqtt://0.0.0.0 --listen 8080", "both name a listener"},
           {"--to out --from .", "--from cannot be used: source.directory overlaps"},
           {"--listen mqtt://127.0.0.1:1883 --to mqtt://localhost", "no record would leave this device"},
           {"--to drop/out --from drop", "overlaps the directory of target"},
           {"--gateway mqtt://hub.example --gateway-key k", "--gateway must be"},
           {"--to nats://hub.example --subjects 't.#'", "--subjects must be"},
       }) {
    const ProgramAnswer answer = shell.run("holdfast init a/box " + options);
    EXPECT_EQ(answer.code, 2) << options;
    EXPECT_CONTAINS(answer.err, complaint);
    EXPECT_EQ(answer.err.find("secret"), std::string::npos) << answer.err;
    EXPECT_TRUE(fs::is_empty(shell.home())) << options;
  }
}

TEST(Init, HttpTarget_KeepsTheContentType_AndPlainHttpIsAllowedWithAWarning) {
  Shell shell;
  const ProgramAnswer plain = shell.run("holdfast init lan --to 'http://influxdb:8086{path}{query}'");
  EXPECT_EQ(plain.code, 0) << plain.err;
  EXPECT_CONTAINS(plain.out, "Warning: http:// sends records unencrypted");
  EXPECT_CONTAINS(file_text(shell / "lan/holdfast.toml"), "\nallow_plain_http = true");
  shell.init("box --to https://api.example/");
  EXPECT_CONTAINS(file_text(shell / "box/holdfast.toml"), "\nkeep_headers = [\"Content-Type\"]");
  EXPECT_EQ(file_text(shell / "box/holdfast.toml").find("allow_plain_http"), std::string::npos);
}

TEST(Init, Database_GetsTypedColumns_AndAStepThatCreatesThem) {
  Shell shell;
  for (const std::string type : {"postgres", "mysql"}) {
    const std::string output =
        shell.init(fmt::format("{0} --to {0}://writer:p%40ss@db.example:6000/plant --table readings --column temp:real "
                               "--column 'hum:decimal(4,1)=field:air.humidity' --column subject=source",
                               type));
    shell.expect_clean_check(type);
    const std::string config = file_text(shell / (type + "/holdfast.toml"));
    EXPECT_EQ(file_text(shell / (type + "/db.password")), "p@ss\n");
    EXPECT_FALSE(has_match(output + config, "p@ss|p%40"));
    for (const char* part : {"\nport = 6000\n", R"(hum = "field:air.humidity")", R"(subject = "source")"})
      EXPECT_CONTAINS(config, part);
    EXPECT_CONTAINS(output, R"(curl -d '{"temp":21}' )");
    const std::string step = printed_commands(output).at(0);
    EXPECT_CONTAINS(step, "-h db.example");
    const std::string schema = shell.ok(step.substr(0, step.find('|')));
    for (const char* part : {"readings", " real", " decimal(4,1)", "payload", "record_key", "GRANT ", "writer"})
      EXPECT_CONTAINS(schema, part);
  }
}

TEST(Init, Rows_MapsTheFieldsOfEachElement) {
  Shell shell;
  const std::string options = " --to postgres://u:secret@db.example/plant --column temp:real --rows ";
  EXPECT_CONTAINS(shell.init("nested" + options + "a.b"), R"(curl -d '{"a":{"b":[{"temp":21}]}}' )");
  EXPECT_CONTAINS(shell.init("box" + options + '.'), R"(curl -d '[{"temp":21}]' )");
  shell.expect_clean_check();
  const std::string rows = shell.ok(R"(echo '[{"temp":1.5},{"temp":2.5}]' | holdfast preview pump -c box)");
  for (const char* part : {"temp = 1.5", "temp = 2.5"}) EXPECT_CONTAINS(rows, part);
}

TEST(Init, ArrayForFieldColumns_IsRefusedWithTheSettingThatReadsIt) {
  Shell shell;
  const std::string options = " --to postgres://u:secret@db.example/plant --column temp=field:temp";
  const std::string preview = R"(echo '[{"temp":1.5}]' | holdfast preview pump -c )";
  shell.init("plain" + options);
  EXPECT_CONTAINS(shell.run(preview + "plain").out, R"(set rows = ".")");
  shell.init("rows --rows ." + options);
  EXPECT_CONTAINS(shell.run(preview + "rows").out, "`item:` reads a field of an element");
}

TEST(Init, GatewayForABucket_KeepsTheNamesOfFiles) {
  Shell shell;
  shell.ok("holdfast gateway init hub --to s3://AKID:secret@backups --endpoint https://s3.example");
  EXPECT_CONTAINS(file_text(shell / "hub/gateway.toml"), "\nkeep_file_names = true");
}

TEST(Init, Bucket_GetsACredentialsFile) {
  Shell shell;
  const std::string output =
      shell.init("box --to s3://AKID:se/cr+et@telemetry/truck --endpoint https://s3.example --region north");
  shell.expect_clean_check();
  EXPECT_EQ(file_text(shell / "box/store.credentials"),
            "[default]\naws_access_key_id = AKID\naws_secret_access_key = se/cr+et\n");
  const std::string config = file_text(shell / "box/holdfast.toml");
  EXPECT_EQ((output + config).find("cr+et"), std::string::npos);
  EXPECT_CONTAINS(config, "\nregion = \"north\"\nbucket = \"telemetry\"\nprefix = \"truck/\"\n");
  EXPECT_CONTAINS(shell.init("keyless --to s3://telemetry --endpoint https://s3.example"),
                  "credentials keyless/store.credentials");
}

TEST(Init, NatsSource_NamesItsSubjectsAsMqttTopics) {
  const NatsServer edge;
  Shell shell;
  EXPECT_CONTAINS(shell.init("box --to out --stream S --create-stream --subjects 'a.*.b,c.>' --from " + edge.url()),
                  "in MQTT is a/+/b, c/#.");
}

TEST(Init, NatsSource_WarnsOfPubacks_OnlyIfItHasHadMqttClients) {
  const NatsServer edge;
  Shell shell;
  const std::string options = " --to out --stream S --from " + edge.url();
  EXPECT_EQ(shell.init("plain" + options).find("PUBACK"), std::string::npos);
  JetStreamClient(edge.url()).make_stream("$MQTT_sess", {"$MQTT.sess.>"});
  EXPECT_NE(shell.init("bridged" + options).find("PUBACK"), std::string::npos);
}

TEST(Init, TwoInstallationsOnOneHost_GetDifferentSites) {
  Shell shell;
  shell.init("a --to out");
  shell.init("b --to out");
  EXPECT_NE(load_config(shell / "a/holdfast.toml").config.appliance.site,
            load_config(shell / "b/holdfast.toml").config.appliance.site);
}

TEST(Init, ListenerOffLoopback_GetsAToken_AndHttpLoginMovesToAFile) {
  std::jthread([] {
    if (!enter_private_network()) GTEST_SKIP() << "listening on every address takes a private network, and so root";
    std::promise<StubRequest> received;
    const HttpStub api([&, first = true](const StubRequest& request) mutable {
      if (request.method == "POST" && std::exchange(first, false)) received.set_value(request);
      return StubAnswer{};
    });
    Shell shell;
    const std::string output = shell.init("box --listen :8080 --to " + replaced(api.url(), {{"://", "://u:p%40ss@"}}));
    shell.expect_clean_check();
    for (const char* secret : {"box/devices.token", "box/api.login", "box/spool.key"})
      EXPECT_EQ(fs::status(shell / secret).permissions(), fs::perms::owner_read | fs::perms::owner_write);
    EXPECT_EQ((output + file_text(shell / "box/holdfast.toml")).find("ss@"), std::string::npos);
    shell.follow(printed_commands(output));
    auto arrival = received.get_future();
    ASSERT_EQ(arrival.wait_for(kLimit), std::future_status::ready);
    const StubRequest request = arrival.get();
    EXPECT_EQ(request.body, "21.5");
    EXPECT_EQ(request.header("authorization"), "Basic dTpwQHNz");  // u:p@ss
    EXPECT_EQ(shell.ok("curl -s -o /dev/null -w '%{http_code}' -d 1 http://127.0.0.1:8080/a"), "401");
    shell.ok("echo 1 | holdfast send a -c box/holdfast.toml");
  }).join();
}

TEST(Init, NatsLogins_MoveToFiles) {
  const NatsServer edge({.extra = "authorization { token: \"t0ken\" }"});
  const NatsServer hub({.extra = "authorization { user: \"u\", password: \"p@ss/w\" }"});
  const std::string hub_url = replaced(hub.url(), {{"://", "://u:p%40ss%2Fw@"}});
  Shell shell;
  const std::string output = shell.init(fmt::format("box --from {} --stream T --to {} --create-stream",
                                                    replaced(edge.url(), {{"://", "://t0ken@"}}), hub_url));
  shell.expect_clean_check();
  EXPECT_EQ(file_text(shell / "box/hub.password"), "p@ss/w\n");
  EXPECT_EQ(file_text(shell / "box/local.token"), "t0ken\n");
  EXPECT_FALSE(has_match(output + file_text(shell / "box/holdfast.toml"), "t0ken|p@ss|p%40"));
  shell.follow(printed_commands(output));
  JetStreamClient client(hub_url);
  EXPECT_TRUE(eventually([&] { return client.stream("T").messages == 1; }, kLimit, kPause));
}

TEST(Init, MqttBrokers_GetTheirLogins_AndOneBrokerDoesNotLoop) {
  const Mosquitto broker({.users = {{"u", "p@ss/w"}}});
  const std::string url = replaced(broker.url(), {{"://", "://u:p%40ss%2Fw@"}});
  Shell shell;
  const std::string output = shell.init(fmt::format("box --from {0} --topics 'sensors/#,alarm/+' --to {0}", url));
  shell.expect_clean_check();
  for (const char* name : {"box/broker.password", "box/cloud.password"}) EXPECT_EQ(file_text(shell / name), "p@ss/w\n");
  EXPECT_FALSE(has_match(output + file_text(shell / "box/holdfast.toml"), "p@ss|p%40"));
  const Lines commands = printed_commands(output);
  ASSERT_EQ(commands.size(), 4U);
  auto read = std::async(std::launch::async, [&] { return shell.run(commands[2]).out; });
  shell.start(commands[0]);
  const auto is_subscribed = [&](const char* filter) { return broker.log().find(filter) != std::string::npos; };
  EXPECT_TRUE(eventually([&] { return is_subscribed(" sensors/#") && is_subscribed(" forwarded/"); }, kLimit, kPause));
  shell.ok(commands[1]);
  EXPECT_EQ(read.get(), "forwarded/sensors/test 21.5\n");
  EXPECT_CONTAINS(shell.run(commands[3]).out, "alarm/+: no message");

  shell.ok(fmt::format("holdfast gateway init hub --listen {} --web {} --to {}", free_address(), free_address(), url));
  shell.ok("holdfast check -c hub/gateway.toml");
  EXPECT_EQ(file_text(shell / "hub/cloud.password"), "p@ss/w\n");
}

TEST(Init, MqttListener_TakesThePrintedMessage) {
  Shell shell;
  const std::string output = shell.init("box --to out --listen mqtt://" + free_address());
  shell.expect_clean_check();
  EXPECT_TRUE(shell.follow(printed_commands(output)).ends_with(":21.5\n"));
}

TEST(Init, MqttListenerOnEveryAddress_NeedsThePassword) {
  std::jthread([] {
    if (!enter_private_network()) GTEST_SKIP() << "listening on every address takes a private network, and so root";
    Shell shell;
    const std::string output = shell.init("box --from mqtt://0.0.0.0 --to out");
    shell.expect_clean_check();
    EXPECT_TRUE(shell.follow(printed_commands(output)).ends_with(":21.5\n"));
    EXPECT_NE(mosquitto_pub(1883, {"-q", "1", "-t", "a", "-m", "1"}), 0);
  }).join();
}

TEST(Init, NatsListener_TakesThePrintedMessage_AndAddWritesAnother) {
  Shell shell;
  const std::string output = shell.init("box --to out --stream TELEMETRY --listen nats://" + free_address());
  const std::string add = "holdfast add -c box/holdfast.toml --stream ALARMS --listen nats://" + free_address();
  shell.ok(add);
  const std::string config = file_text(shell / "box/holdfast.toml");
  EXPECT_CONTAINS(config, "\nstream = \"TELEMETRY\"");
  EXPECT_CONTAINS(config, "\nstream = \"ALARMS\"");
  shell.ok(add);
  EXPECT_EQ(file_text(shell / "box/holdfast.toml"), config);
  shell.expect_clean_check();
  Lines commands = printed_commands(output);
  commands.at(1) += " --source devices";
  EXPECT_TRUE(shell.follow(commands).ends_with(":21.5\n"));
}

TEST(Init, NatsListenerOnEveryAddress_NeedsTheToken) {
  std::jthread([] {
    if (!enter_private_network()) GTEST_SKIP() << "listening on every address takes a private network, and so root";
    Shell shell;
    const std::string output = shell.init("box --listen nats://0.0.0.0 --stream TELEMETRY --to out");
    shell.expect_clean_check();
    EXPECT_TRUE(shell.follow(printed_commands(output)).ends_with(":21.5\n"));
    EXPECT_EQ(NatsSocket(4222).log_in(), "-ERR 'Authorization Violation'");
  }).join();
}

TEST(Init, DropDirectory_KeepsFileNames_AndWarnsOfDeletion) {
  Shell shell;
  const std::string output = shell.init("box --from ./drop --to out --site truck");
  EXPECT_CONTAINS(output, "deletes every file below ./drop");
  shell.expect_clean_check();
  shell.ok("sed -i 's/^#ready/ready/' box/holdfast.toml");
  const Lines commands = printed_commands(output);
  shell.ok(commands.at(1));
  EXPECT_EQ(shell.follow({commands.at(0), "cat out/truck/reading.txt"}), "21.5\n");
}

TEST(Init, FollowedDirectory_DeliversCsvRows) {
  Shell shell;
  const std::string output = shell.init("box --from ./logs --follow --to out");
  EXPECT_EQ(output.find("deletes"), std::string::npos) << output;
  shell.expect_clean_check();
  shell.ok("printf 'n;level\\n1;2,5\\n' > logs/a.csv && holdfast sync -c box/holdfast.toml");
  EXPECT_EQ(shell.ok("grep -rh level out"), "{\"n\":1,\"level\":2.5}\n");
  EXPECT_EQ(shell.ok("ls -A logs"), "a.csv\n");
}

TEST(Init, FollowedLog_DeliversItsLines_WhetherTheFileOrItsDirectoryIsNamed) {
  for (const std::string from : {"logs/syslog", "./logs"}) {
    Shell shell;
    shell.ok("mkdir logs && printf 'pump 1, started\\n' > logs/syslog && echo pump > logs/other");
    shell.init("box --follow --to out --from " + from);
    shell.ok("holdfast sync -c box/holdfast.toml");
    EXPECT_EQ(shell.ok("grep -rh pump out | sort"), from == "./logs" ? "pump\npump 1, started\n" : "pump 1, started\n");
  }
}

TEST(Init, FollowedFileThatDoesNotExistYet_IsLeftToItsLogger) {
  Shell shell;
  shell.init("box --follow --to out --from logs/level.csv");
  shell.ok("printf 'n,level\\n1,2\\n' > logs/level.csv && holdfast sync -c box/holdfast.toml");
  EXPECT_EQ(shell.ok("grep -rh level out"), "{\"n\":1,\"level\":2}\n");
}

TEST(Init, CsvRows_AreLabelledAsJsonForAnHttpTarget) {
  const HttpStub hub([](const StubRequest& request) {
    return StubAnswer{request.header("content-type") == "application/json" ? 204 : 415, {}, ""};
  });
  Shell shell;
  shell.init("box --from ./logs --follow --to " + hub.url());
  shell.ok("printf 'n;level\\n1;2,5\\n' > logs/a.csv && holdfast sync -c box/holdfast.toml");
  EXPECT_GT(hub.requests(), 0);
}

TEST(Init, MissingStream_IsCreatedOnlyWithConsent) {
  const NatsServer hub;
  Shell shell;
  EXPECT_CONTAINS(shell.init("script --subjects 'a.>,b.*' --to " + hub.url()), "stream add A --subjects 'a.>,b.*'");
  const auto on_terminal = [&](const std::string& answer, const std::string& directory) {
    return shell.ok(fmt::format("echo {} | script -qec 'holdfast init {} --to {} --listen {} --web {}' /dev/null",
                                answer, directory, hub.url(), free_address(), free_address()));
  };
  const std::string declined = on_terminal("n", "declined");
  EXPECT_CONTAINS(declined, "Create the stream HOLDFAST for holdfast.>");
  EXPECT_CONTAINS(declined, "stream add PUMP");
  EXPECT_CONTAINS(on_terminal("y", "box"), "Created stream HOLDFAST");
  EXPECT_EQ(on_terminal("y", "second").find("Create the stream"), std::string::npos);
  EXPECT_CONTAINS(file_text(shell / "second/holdfast.toml"), "\nsubject = \"holdfast.{subject}\"");
  EXPECT_CONTAINS(JetStreamClient(hub.url()).connection().request(stream_names_subject(), "", kLimit)->payload,
                  "[\"HOLDFAST\"]");

  shell.expect_clean_check();
  shell.start();
  shell.ok("echo 1 | holdfast send any.thing -c box/holdfast.toml");
  EXPECT_EQ(arrived(hub, "HOLDFAST", 1).at(0).subject, "holdfast.any.thing");
}

TEST(Init, ExistingStreams_AreUsedAsTheyAre) {
  const NatsServer edge, hub;
  JetStreamClient(edge.url()).make_stream("EDGE", {"plant.*.temp", "alarm.>"});
  JetStreamClient(hub.url()).make_stream("EDGE", {"plant.>"});
  Shell shell;
  shell.follow(printed_commands(shell.init("direct --to " + hub.url())));
  EXPECT_EQ(arrived(hub, "EDGE", 1).at(0).subject, "plant.test");
  shell.follow(printed_commands(
      shell.init(fmt::format("box --from {} --stream EDGE --to {} --create-stream", edge.url(), hub.url()))));
  EXPECT_EQ(arrived(hub, "EDGE", 2).at(1).subject, "plant.test.temp");
  EXPECT_EQ(JetStreamClient(hub.url()).stream("EDGE_2").subjects, Lines{"alarm.>"});
}

TEST(Init, SourceAndTargetOnOneServer_DoNotLoop) {
  const NatsServer server;
  Shell shell;
  const std::string output =
      shell.init(fmt::format("box --from {0} --stream T --to {0} --create-stream", server.url()));
  shell.expect_clean_check();
  shell.follow(printed_commands(output));
  EXPECT_EQ(arrived(server, "FORWARDED", 1).at(0).subject, "forwarded.t.test");
}

TEST(Init, UnreachableServer_IsNoFailure_ButARefusalIs) {
  NatsServer plain({.jetstream = false});
  const NatsServer taken;
  JetStreamClient(taken.url()).make_stream("OTHER", {"t.>"});
  Shell shell;
  for (const std::string& url : {plain.url(), taken.url()}) {
    const ProgramAnswer refused = shell.run("holdfast init box --to out --stream T --create-stream --from " + url);
    EXPECT_EQ(refused.code, 1);
    EXPECT_CONTAINS(refused.err, "cannot create stream T");
    EXPECT_TRUE(fs::is_empty(shell.home()));
  }
  plain.stop();
  const std::string output = shell.init("box --to out --stream T --create-stream --from " + plain.url());
  EXPECT_CONTAINS(output, "could not be checked");
  EXPECT_CONTAINS(output, "stream add T --subjects 't.>' --retention work");
  shell.expect_clean_check();
  EXPECT_EQ(shell.run("echo 1 | holdfast send t.a -c box/holdfast.toml").code, 75);
}

TEST(Send, ThroughEitherSource_StoresFilesAndLinesOnce) {
  const NatsServer edge;
  Shell shell;
  shell.init(fmt::format("box --to out --from {} --stream T --create-stream --listen {}", edge.url(), free_address()));
  const std::string binary("a\0\r\n\n\xff", 6), long_line(200'000, 'x');
  std::ofstream(shell / "binary") << binary;
  std::ofstream(shell / "lines") << "\xEF\xBB\xBFone\r\n\r\n" << long_line << "\none\n\nlast";
  const std::string send = "holdfast send -c box/holdfast.toml ";
  EXPECT_EQ(shell.run(send + "--source devices t.a binary").code, 75);
  shell.start();
  Texts expected;
  for (const std::string source : {"--source devices ", "--source local "}) {
    const std::string through = send + source;
    EXPECT_TRUE(shell.ok(through + "t.a binary --id b").starts_with("stored as "));
    EXPECT_TRUE(shell.ok(through + "t.a - --id b < binary").starts_with("already stored as "));
    EXPECT_EQ(shell.ok(through + "t.a lines --lines --id l"), "stored 4 messages\n");
    EXPECT_EQ(shell.ok(through + "t.a lines --lines --id l"), "stored 0 messages; 4 already stored\n");
    EXPECT_EQ(shell.ok(through + "t.a --lines"), "stored 0 messages\n");
    EXPECT_CONTAINS(shell.ok(through + "t.a --json"), "\"stored\": 1");
    expected.insert({binary, "one", long_line, "one", "last", ""});
  }
  shell.expect_delivered(expected);

  for (const auto& [arguments, complaint] : Replacements{{"t.a binary", "devices, local"},
                                                         {"--source other t.a binary", "devices, local"},
                                                         {"--source local 't.*' binary", "wildcards"},
                                                         {"--source local t.a 21.5", "cannot open 21.5"},
                                                         {"--source local t.a box", "is a directory"},
                                                         {"--source local t.a binary --id é", "--id must be"},
                                                         {"--source local t.a binary -H plain", "--header must be"}}) {
    const ProgramAnswer answer = shell.run(send + arguments);
    EXPECT_EQ(answer.code, 2) << arguments;
    EXPECT_CONTAINS(answer.err, complaint);
  }
}

TEST(Send, BesideAFollowedDirectory_NeedsNoSourceOption) {
  Shell shell;
  shell.init("box --to out --listen " + free_address());
  std::filesystem::create_directory(shell / "logs");
  std::ofstream(shell / "box/holdfast.toml", std::ios::app)
      << "\n[[source]]\nname = 'logs'\ntype = 'directory'\nsubject = 'log'\nsplit = 'lines'\nfollow = true\ndirectory "
         "= '"
      << std::string(shell / "logs") << "'\n";
  shell.start();
  EXPECT_TRUE(shell.ok("printf 21.5 | holdfast send t.a -c box/holdfast.toml").starts_with("stored as "));
  shell.expect_delivered({"21.5"});
}

TEST(Send, ConvertsUtf16_WarnsOfLikelyMistakes_AndIgnoresSuccessStatus) {
  Shell shell;
  shell.init("box --to out");
  shell.ok(R"(sed -i 's/^type = "http"/&\nsuccess_status = 204/' box/holdfast.toml)");
  shell.start();
  std::ofstream(shell / "wide") << std::string("\xff\xfex\0\r\0\n\0\x0a\x01\r\0\n\0", 14);
  std::ofstream(shell / "old") << "a\rb\r";
  const std::string send = "holdfast send -c box/holdfast.toml ";
  EXPECT_EQ(shell.ok(send + "t.a wide --lines --id w"), "stored 2 messages\n");
  EXPECT_EQ(shell.ok(send + "t.a wide --lines --id w"), "stored 0 messages; 2 already stored\n");
  for (const auto& [command, warning] : Replacements{{send + "t.a old --lines", "line 1: a line contains CR"},
                                                     {"printf 1 | " + send + "pump/7", "write pump.7"},
                                                     {"printf 2 | " + send + "old", "holdfast send SUBJECT old"}}) {
    const ProgramAnswer answer = shell.run(command);
    EXPECT_EQ(answer.code, 0) << command;
    EXPECT_CONTAINS(answer.err, warning);
  }
  EXPECT_EQ(shell.run("printf 3 | " + send + "pump.7").err, "");
  shell.expect_delivered({"x", "\u010A", "a\rb", "1", "2", "3"});
}

TEST(Send, NeverReachesAnotherInstanceOnTheSamePort) {
  const std::string listen = " --listen " + free_address();
  Shell shell, other;
  shell.init("box --to out" + listen);
  other.init("box --to out" + listen);
  other.start();
  const std::string send = "echo 1 | holdfast send -c box/holdfast.toml t.a";
  EXPECT_CONTAINS(shell.run(send).err, "not running");
  shell.start();
  const ProgramAnswer answer = shell.run(send);
  EXPECT_EQ(answer.code, 75);
  EXPECT_CONTAINS(answer.err, "cannot listen");
}

TEST(Send, ToNats_SucceedsOnlyIfTheSourcesStreamStoresTheMessage) {
  const NatsServer edge({.max_payload = 2048,
                         .extra = "authorization { users: [{ user: u, password: p, permissions: "
                                  "{ publish: { deny: [t.read.denied] } } }] }\nno_auth_user: u"});
  Shell shell;
  shell.init("box --to out --stream T --from " + edge.url());
  shell.ok(R"(sed -i 's/^#subjects = .*/subjects = ["t.read.>"]/; s/^journal_bytes/max_record_bytes = "4KiB"\n&/' )"
           "box/holdfast.toml");
  const auto expect_failure = [&](const std::string& input, const std::string& arguments, int code, const char* why) {
    const ProgramAnswer answer = shell.run(input + " | holdfast send -c box/holdfast.toml " + arguments);
    EXPECT_EQ(answer.code, code) << arguments;
    EXPECT_CONTAINS(answer.err, why);
    return answer.out;
  };
  expect_failure("echo 1", "t.read.a", 75, "stream T not found");
  JetStreamClient client(edge.url());
  client.make_stream({.name = "T", .subjects = {"t.>"}, .retention = "interest"});
  expect_failure("echo 1", "t.read.a", 75, "no consumer");
  client.delete_stream("T");
  client.make_stream(
      {.name = "T", .subjects = {"t.>"}, .max_message_bytes = 512, .max_messages = 2, .discard_new = true});
  client.make_stream("OTHER", {"other"});
  expect_failure("echo 1", "other", 1, "matches t.>");
  expect_failure("echo 1", "t.unread", 1, "matches t.read.>");
  expect_failure("echo 1", "t.read.denied", 1, "may not publish");
  expect_failure("head -c 1000 /dev/zero", "t.read.a", 1, "the stream's size limit");
  expect_failure("head -c 3000 /dev/zero", "t.read.a", 1, "max_payload");
  expect_failure("cat /dev/zero", "t.read.a", 1, "max_record_bytes");
  expect_failure("cat /dev/zero", "t.read.a --lines", 1, "line 1: the message is larger");
  EXPECT_EQ(expect_failure("seq 4", "-H 'Unit:  bar ' t.read.a --lines --retry-for 1s", 75, "line 3: stream T refused"),
            "stored 2 messages\n");
  const auto stored = client.read_all("T");
  ASSERT_EQ(stored.size(), 2u);
  EXPECT_EQ(stored[1].payload, "2");
  EXPECT_EQ(stored[1].header("Unit"), "bar");
  EXPECT_EQ(client.stream("OTHER").messages, 0u);
}

// A nats-server with the configuration of docs/reference/sources/mqtt.md.
class Mqtt : public testing::Test {
 protected:
  void SetUp() override {
    if (shell_.run("command -v mosquitto_pub").code != 0) GTEST_SKIP() << "mosquitto-clients is not installed";
  }

  std::string configuration() const {
    std::string text;
    for (const std::string& line : document_lines(kPage, "conf")) text += line + '\n';
    return replaced(text, {{"1883", port_}});
  }

  bool acknowledged(const std::string& topic, int qos = 1) const {
    return shell_
               .run(fmt::format("timeout 20 mosquitto_pub -h 127.0.0.1 -p {} -V mqttv311 -q {} -t '{}' -m 1", port_,
                                qos, topic))
               .code == 0;
  }

  static constexpr const char* kPage = "docs/reference/sources/mqtt.md";
  const std::string port_ = std::to_string(free_port());
  const NatsServer server_{{.extra = configuration()}};
  Shell shell_;
};

TEST_F(Mqtt, PageCommands_DeliverAMessage) {
  Lines commands = page_commands(kPage);
  for (std::string& command : commands)
    command = replaced(command, {{"-p 1883", "-p " + port_},
                                 {"nats://127.0.0.1:4222", server_.url()},
                                 {"init box", "init box --web " + free_address()}});
  EXPECT_EQ(shell_.follow(commands), "21.5");
}

TEST_F(Mqtt, Puback_DoesNotMeanThatAStreamHasTheMessage) {
  JetStreamClient client(server_.url());
  EXPECT_TRUE(acknowledged("sensors/early"));
  client.make_stream({.name = "SENSORS", .subjects = {"sensors.>"}, .max_messages = 1, .discard_new = true});
  EXPECT_TRUE(acknowledged("sensors/stored"));
  EXPECT_TRUE(acknowledged("sensors/refused"));
  const auto stored = arrived(server_, "SENSORS", 1);
  ASSERT_EQ(stored.size(), 1u);
  EXPECT_EQ(stored[0].subject, "sensors.stored");
  EXPECT_EQ(client.stream("$MQTT_msgs").messages, 0u);
}

TEST_F(Mqtt, TopicsAndQosLevels_BehaveAsThePageSays) {
  JetStreamClient(server_.url()).make_stream("ALL", {"sensors.>", "/.>", "spBv1//0.>"});
  const bool recent = server_is_at_least(2, 10);
  const std::string page = file_text(source_dir() + '/' + kPage);
  const std::string row(R"(\n\| `([^`]+)` \| `([^`]+)` \|)");
  std::uint64_t count = 0;
  for (const PatternMatch& match : all_matches(page, row)) {
    const bool accepted = recent || match[1].find('.') == std::string::npos;
    ASSERT_EQ(acknowledged(match[1]), accepted) << match[1];
    if (!accepted) continue;
    ++count;
    EXPECT_EQ(arrived(server_, "ALL", count).at(count - 1).subject, match[2]);
  }
  EXPECT_GE(count, 4u);
  EXPECT_FALSE(acknowledged("sensors/a b"));
  EXPECT_TRUE(acknowledged("sensors/a", 0));
  EXPECT_EQ(arrived(server_, "ALL", count + 1).at(count).header("Nmqtt-Pub"), "0");
  EXPECT_EQ(acknowledged("sensors/a", 2), recent);
}

TEST_F(Mqtt, Limits_AreAsThePageSays) {
  const std::string publish = fmt::format("timeout 20 mosquitto_pub -h 127.0.0.1 -p {} -q 1 -t sensors/a ", port_);
  const auto accepts = [&](const std::string& command) { return shell_.run(command).code == 0; };
  EXPECT_FALSE(accepts(publish + "-V mqttv31 -m 1"));
  if (server_is_at_least(2, 11) && !server_is_at_least(2, 15)) return;  // the page makes no claim about these
  const bool is_lenient = !server_is_at_least(2, 15);
  EXPECT_EQ(accepts(publish + "-V mqttv311 -i dev.1 -m 1"), is_lenient);
  EXPECT_EQ(accepts("head -c 1200000 /dev/zero | " + publish + "-V mqttv311 -s"), is_lenient);
}

TEST(GatewayInit, ForABroker_HasASpoolThatPacesBacklogs_UnlessRefused) {
  const Shell shell;
  const auto has_spool = [&](const std::string& name, const std::string& options) {
    shell.ok(fmt::format("holdfast gateway init {0} {1} && holdfast check -c {0}/gateway.toml", name, options));
    return shell.run(fmt::format("grep -qx '.spool.' {}/gateway.toml", name)).code == 0;
  };
  EXPECT_TRUE(has_spool("paced", "--to mqtt://" + free_address()));
  EXPECT_FALSE(has_spool("stateless", "--no-spool --to mqtt://" + free_address()));
  EXPECT_FALSE(has_spool("files", "--to ./out"));
  EXPECT_TRUE(has_spool("keeping", "--keep-delivered 30d --to mqtt://" + free_address()));
  EXPECT_EQ(shell.run("holdfast gateway init other --keep-delivered 30d --to ./out").code, 2);
}

}  // namespace
}  // namespace holdfast
