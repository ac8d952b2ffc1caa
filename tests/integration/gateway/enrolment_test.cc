// The commands that set up a gateway and enrol devices, as docs/guides/fleet/gateway.md and
// docs/guides/fleet/enrolment.md give them.
#include <thread>

#include "appliance/base/json.h"
#include "forwarder/bundle/claim.h"
#include "tests/integration/gateway/gateway_scene.h"
#include "tests/integration/shell.h"

namespace holdfast {
namespace {

// The word that begins with `start`.
std::string word_in(const std::string& text, const std::string& start) {
  const std::size_t at = text.find(start);
  return at == std::string::npos ? "" : text.substr(at, text.find_first_of(" \n", at) - at);
}

Json json_of(const Shell& shell, const std::string& command) {
  return parse_json(shell.ok(command + " --json")).value_or(Json());
}

bool has_pending(const Shell& shell, std::size_t count) {
  return eventually([&] { return json_of(shell, "holdfast gateway pending")["claims"].list().size() == count; }, kLimit,
                    kPause);
}

// The commands would change its configuration in place of the test's.
bool host_has_a_gateway() {
  return fs::exists("/etc/holdfast/gateway.toml");
}

TEST(GatewayGuide, FirstSteps_DeliverARecordUnderTheEnrolledSite) {
  if (host_has_a_gateway()) GTEST_SKIP() << "this host has a gateway";
  std::jthread([] {
    if (!enter_private_network()) GTEST_SKIP() << "the page's ports need a private network, which takes root";
    Shell shell;
    shell.drop_root();
    const Lines commands = page_commands("docs/guides/fleet/gateway.md");
    ASSERT_GE(commands.size(), 7U);
    // The reader pastes the key that the previous command printed.
    std::string key;
    for (std::size_t step = 0; step < 3; ++step)
      key = word_in(shell.ok(replaced(commands[step], {{"holdfast-public-1:...", key}})), "holdfast-public-1:");
    EXPECT_EQ(shell.follow({commands.begin() + 3, commands.begin() + 7}), "21.5");
    EXPECT_CONTAINS(shell.ok("holdfast gateway list"), "truck-07");
    EXPECT_EQ(shell.run("holdfast check -c hub/gateway.toml").err, "");
  }).join();
}

// A hub and its devices in one shell. The hub delivers to the directory `out`.
class EnrolmentCommands : public testing::TestWithParam<Transport> {
 protected:
  void SetUp() override {
    if (host_has_a_gateway()) GTEST_SKIP() << "this host has a gateway";
    const std::string listen = free_address();
    url = "http://" + listen;
    key = word_in(shell.ok(fmt::format("holdfast gateway init hub --to ./out --listen {} --web {}", listen, web)),
                  "holdfast-public-1:");
    if (GetParam() != Transport::nats) return;
    url = server.emplace(NatsServerOptions()).url();
    edit("hub/gateway.toml", {{"#url = \"nats://127.0.0.1:4222\"", fmt::format("url = \"{}\"", url)},
                              {fmt::format("listen = \"{}\"", listen), ""}});
  }

  void edit(const std::string& file, const Replacements& replacements) const {
    replace_file(shell / file, replaced(file_text(shell / file), replacements));
  }
  void start_hub() {
    shell.start("holdfast gateway -c hub/gateway.toml");
    ASSERT_TRUE(eventually([&] { return web_request(port_of(web), "/ready").status == 200; }, kLimit, kPause));
  }
  std::string init_device(const std::string& options) const {
    return shell.init(fmt::format("{} --gateway {} --gateway-key {}", options, url, key));
  }
  void expect_status(const std::string& text) const {
    const auto status = [&] { return json_text(parse_json(shell.run(kStatus).out).value_or(Json())); };
    EXPECT_TRUE(eventually([&] { return has(status(), text); }, kLimit, kPause)) << status();
  }

  static constexpr const char* kStatus = "holdfast status -c box/holdfast.toml --json";
  std::optional<NatsServer> server;
  Shell shell;
  const std::string web = free_address();
  std::string url, key;
};
HOLDFAST_OVER_BOTH_TRANSPORTS(EnrolmentCommands);

TEST_P(EnrolmentCommands, UnknownDevice_IsAcceptedByFingerprint_AndRevoked_WhileBothRun) {
  const std::string created = init_device("box --site truck-07");
  start_hub();
  shell.start();
  ASSERT_TRUE(has_pending(shell, 1));
  const Json claim = json_of(shell, "holdfast gateway pending")["claims"].list().at(0);
  const std::string fingerprint = claim["fingerprint"].text();
  EXPECT_EQ(claim["site"].text(), "truck-07");
  EXPECT_CONTAINS(created, "fingerprint " + fingerprint);
  expect_status("holdfast gateway accept " + fingerprint);
  EXPECT_CONTAINS(shell.run("holdfast status -c hub/gateway.toml").out, "1 device asking to be enrolled");
  shell.ok("printf 1 | holdfast send telemetry.a -c box/holdfast.toml");
  EXPECT_CONTAINS(shell.ok("holdfast gateway accept --all --subjects '>'"), "Added 0 devices");

  shell.ok("holdfast gateway accept " + fingerprint + " --subjects 'telemetry.>' 'alarm.*'");
  shell.expect_delivered({"1"});
  EXPECT_TRUE(has_pending(shell, 0));
  shell.ok("printf 2 | holdfast send pump.7 -c box/holdfast.toml");
  expect_status("allows truck-07 only the subjects telemetry.> alarm.*");
  shell.ok("sed -i '$s/$/  # mine/' hub/devices && holdfast gateway subjects truck-07 'telemetry.>,alarm.>'");
  EXPECT_TRUE(file_text(shell / "hub/devices").ends_with(" truck-07 telemetry.> alarm.>  # mine\n"));
  shell.ok("holdfast target kick office -c box/holdfast.toml");
  expect_status("allows truck-07 only the subjects telemetry.> alarm.>");
  EXPECT_CONTAINS(shell.run("holdfast gateway subjects truck-99 '>'").err, "not an enrolled site");

  shell.ok("holdfast gateway remove truck-07");
  EXPECT_TRUE(has_pending(shell, 1));
  const ProgramAnswer renamed = shell.run("holdfast gateway add box/device.key.pub truck-08 '>'");
  EXPECT_EQ(renamed.code, 0) << renamed.err;
  expect_status("key for the site truck-07");
  shell.ok("holdfast gateway remove " + fingerprint);
  shell.ok(printed_commands(created).at(0));
  shell.ok("holdfast target kick office -c box/holdfast.toml");
  shell.expect_delivered({"1", "2"});
}

TEST_P(EnrolmentCommands, DevicesFromOneImage_AreEnrolledByOneCommand) {
  const Lines page = page_commands("docs/guides/fleet/enrolment.md");
  const auto from_page = [&](const std::string& start) {
    const auto found = std::ranges::find_if(page, [&](const std::string& line) { return line.starts_with(start); });
    return found == page.end() ? "false" : *found;
  };
  shell.ok(from_page("holdfast gateway token create"));
  const std::string image_web = free_address(), image_source = free_address();
  shell.ok(
      fmt::format("holdfast init image --site image --gateway {} --gateway-key hub/gateway.key.pub "
                  "--enrolment-token enrolment.token --web {} --listen {}",
                  url, image_web, image_source));
  edit("image/holdfast.toml", {{"site = \"image\"", "site_file = \"site\""}});
  shell.ok("holdfast image prepare --prefix truck -y -c image/holdfast.toml");
  start_hub();
  for (const std::string name : {"one", "two"}) {
    shell.ok("cp -a image " + name);
    edit(name + "/holdfast.toml", {{image_web, free_address()}, {image_source, free_address()}});
    shell.ok(fmt::format("holdfast image first-boot --user \"$(id -un)\" -c {}/holdfast.toml", name));
    shell.start(fmt::format("holdfast run -c {}/holdfast.toml", name));
    shell.ok(fmt::format("printf {0} | holdfast send telemetry.a --id 1 -c {0}/holdfast.toml", name));
  }
  ASSERT_TRUE(has_pending(shell, 2));
  EXPECT_CONTAINS(shell.ok(from_page("holdfast gateway accept --all")), "Added 2 devices");
  shell.expect_delivered({"one", "two"});

  // A removed device still has the token.
  shell.ok("holdfast gateway remove \"$(cat one/site)\"");
  shell.stop();
  start_hub();
  shell.start("holdfast run -c one/holdfast.toml");
  ASSERT_TRUE(has_pending(shell, 1));
  EXPECT_CONTAINS(shell.ok(from_page("holdfast gateway accept --all")), "Added 0 devices");
  shell.ok(from_page("holdfast gateway token revoke"));
  EXPECT_FALSE(json_of(shell, "holdfast gateway pending")["claims"].list().at(0)["authenticated"].flag());
}

TEST_P(EnrolmentCommands, ManyClaims_AreEnrolledByOneCommand) {
  const std::size_t devices = server ? 100 : 1000;
  const KeyPair stranger = new_key_pair();
  const auto token = EnrolmentToken::parse(json_of(shell, "holdfast gateway token create trucks")["token"].text());
  const PublicKey office = PublicKey::parse(key).value_or(PublicKey());
  if (!token) FAIL();
  start_hub();
  std::optional<JetStreamClient> client;
  std::optional<GatewayRequester> requester;
  if (server) requester.emplace(client.emplace(url).connection());
  HttpClientOptions options;
  options.https_only = false;
  HttpClient http(options);
  const auto send = [&](const KeyPair& device, const std::string& site, const EnrolmentToken* held) {
    const Bytes claim = seal_claim(device, office, site, held);
    if (requester) return requester->request(claim).ok();
    return http.exchange({0, "POST", url + bundle_path(device.public_key().id()), {}, claim}).ok();
  };
  for (std::size_t number = 0; number < devices; ++number)
    ASSERT_TRUE(send(new_key_pair(), fmt::format("truck-{}", number), &*token));
  ASSERT_TRUE(send(stranger, "truck-7", nullptr));
  ASSERT_TRUE(has_pending(shell, devices + 1));

  EXPECT_EQ(json_of(shell, "holdfast gateway accept --all --subjects '>'")["accepted"].list().size(), devices);
  const auto enrolled = [&] {
    return metric_value(web_request(port_of(web), "/metrics").body, "holdfast_gateway_enrolled_keys") == devices;
  };
  EXPECT_TRUE(eventually(enrolled, kLimit, kPause));
  EXPECT_CONTAINS(shell.ok("holdfast gateway pending"), "site already enrolled");
  EXPECT_EQ(shell.run("holdfast gateway accept --subjects '>' -- " + stranger.public_key().fingerprint()).code, 1);
}

TEST(EnrolmentOptions, Mistakes_AreNamed_AndChangeNothing) {
  if (host_has_a_gateway()) GTEST_SKIP() << "this host has a gateway";
  const Shell shell;
  const std::string init = "holdfast gateway init --listen " + free_address();
  shell.ok(init + " hub --to ./out");
  const std::string before = shell.ok("find . -type f -exec cksum {} +");
  const Replacements words{{"INIT", init},
                           {"ADD", "holdfast gateway add"},
                           {"BOX", "holdfast init box --gateway-key hub/gateway.key.pub --gateway"},
                           {"KEY", new_key_pair().public_key().text()}};
  for (const auto& [command, complaint] : Replacements{
           {"INIT hub --to ./out", "already exists"},
           {"INIT new --to ./out --tls-cert missing --tls-key missing", "--tls-cert missing is not a file"},
           {"INIT new --to ./out --tls-cert hub/devices --tls-key hub/devices", "--tls-cert"},
           {"holdfast init box", "--to or --gateway"},
           {"holdfast init box --gateway stick", "--gateway-key"},
           {"holdfast init box --gateway stick --gateway-key hub/gateway.key", "a private key"},
           {"BOX stick --to out", "excludes"},
           {"BOX hub.example:8443", "must be a URL"},
           {"BOX https://u:p@hub.example", "takes no login"},
           {"BOX stick --enrolment-token hub/devices", "is not a token"},
           {"ADD \"$(cat hub/gateway.key)\" a '>'", "a private key"},
           {"ADD hub/gateway.key.pub a '>'", "the gateway's own key"},
           {"ADD KEY0 a '>'", "64 hexadecimal digits"},
           {"ADD KEY 'telemetry.>' 'alarm.*'", "looks like a subject"},
           {"ADD KEY .. '>'", "cannot be . or .."},
           {"ADD KEY a 'pump/#'", "MQTT filter"},
           {"holdfast gateway remove nobody", "nobody is not an enrolled"},
           {"holdfast gateway accept --subjects '>'", "or --all"},
           {"holdfast gateway accept 0123456789abcdef --subjects '>'", "not that of a pending claim"},
           {"holdfast gateway accept --all --token typo --subjects '>'", "no token of that name"},
           {"holdfast gateway -c absent.toml list", "absent.toml"},
           {"holdfast gateway lsit", "Did you mean `holdfast gateway list`?"},
           {"holdfast gateway token", "revoke"},
       }) {
    const ProgramAnswer answer = shell.run(replaced(command, words));
    EXPECT_NE(answer.code, 0) << command;
    EXPECT_CONTAINS(answer.err, complaint);
    EXPECT_FALSE(has(answer.err, "holdfast-private-1:")) << answer.err;
  }
  EXPECT_EQ(shell.ok("find . -type f -exec cksum {} +"), before);

  shell.ok(init + " second --to ./out");
  EXPECT_CONTAINS(shell.run("holdfast gateway list").err, "several directories");
  shell.ok("cd second && holdfast gateway list");
}

}  // namespace
}  // namespace holdfast
