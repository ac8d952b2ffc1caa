// Claims from the device to the pending list, and the changes that enrolment makes to the devices file.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmath>
#include <list>
#include <random>
#include <sstream>
#include <thread>

#include "appliance/gateway/devices/claim_acceptance.h"
#include "appliance/gateway/devices/claim_receiver.h"
#include "forwarder/bundle/claim_files.h"
#include "forwarder/delivery/contacts.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/targets/gateway/claim_sender.h"
#include "tests/appliance/gateway/enrolled.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/program.h"
#include "tests/support/saved_forms.h"
#include "tests/support/sim/simulated_clock.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
using Words = std::vector<std::string>;

SecretKey secret_of(std::uint8_t byte) {
  CHECK(init_crypto());
  std::array<std::uint8_t, SecretKey::kSize> bytes{};
  bytes.fill(byte);
  return SecretKey::copy_of(bytes);
}

template <typename Value>
Value value_of(Result<Value> result) {
  if (!result) ADD_FAILURE() << result.error().text;
  CHECK(result.ok());
  return *std::move(result);
}

bool has(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

TEST(Claim, Vectors_GiveTheirResults) {
  const KeyPair device(secret_of(1)), gateway(secret_of(2));
  const EnrolmentToken token(secret_of(4));
  Nonce nonce{};
  nonce.fill(7);
  const std::map<std::string, Bytes> written{
      {"plain", seal_claim(device, gateway.public_key(), "truck-07", nullptr, nonce)},
      {"with_token", seal_claim(device, gateway.public_key(), "truck-07", &token, nonce)}};
  std::ifstream file(source_dir() + "/forwarder/bundle/claim_vectors.txt");
  int count = 0;
  for (std::string line; std::getline(file, line);) {
    std::string kind, name, expected, hex;
    if (!(std::istringstream(line) >> kind >> name >> expected >> hex) || kind != "claim") continue;
    ++count;
    Bytes message;
    for (std::size_t at = 0; at < hex.size(); at += 2) message.push_back(std::stoi(hex.substr(at, 2), nullptr, 16));
    const OrRefusal<Claim> opened = open_claim(gateway, message);
    const auto* claim = std::get_if<Claim>(&opened);
    EXPECT_EQ(claim == nullptr              ? refusal_code(std::get<Refusal>(opened)).code
              : token.authenticates(*claim) ? "authenticated"
                                            : "ok",
              expected)
        << name;
    EXPECT_EQ(written.contains(name) ? written.at(name) : message, message) << name;
    // What a gateway without claims replies.
    EXPECT_EQ(std::get<Refusal>(read_message_header(message)), Refusal::not_a_bundle) << name;
  }
  EXPECT_EQ(count, 18);
}

class Enrolment : public testing::Test {
 protected:
  Enrolment() {
    write_key_pair(directory / "office.key", office);
    replace_file(devices, "");
  }

  // Any bytes serve as a key where no claim is sealed.
  static PublicKey numbered_key(std::uint32_t number) {
    PublicKey key;
    key.bytes.fill(9);
    store_le(key.bytes.data(), number);
    return key;
  }
  static std::string line(std::uint32_t number, const std::string& rest) {
    return numbered_key(number).text() + ' ' + rest;
  }
  Claim claim(std::uint32_t number, const std::string& site, const EnrolmentToken* token = nullptr) const {
    Claim made{numbered_key(number), office.public_key().id(), site};
    if (token != nullptr) made.proof = token->proof_for(made);
    return made;
  }
  EnrolmentToken new_token(const std::string& name) const {
    auto token = EnrolmentToken::parse(value_of(create_enrolment_token(state, name)));
    if (!token) std::abort();
    return *std::move(token);
  }
  DeviceTable table() const { return value_of(DeviceTable::read(devices)); }
  void note(const std::vector<Claim>& claims) const { EXPECT_TRUE(pending.add(claims, table()).ok()); }
  // Such as "a:trucks b:".
  std::string listed() const {
    std::string text;
    for (const PendingClaim& one : value_of(pending.read(table())))
      text += fmt::format("{}{}:{}", text.empty() ? "" : " ", one.site, one.token);
    return text;
  }
  Result<void> add(std::uint32_t number, const std::string& site, SiteUse use = SiteUse::first_key) const {
    DevicesFile file = value_of(DevicesFile::lock(devices));
    if (const auto added = file.add(numbered_key(number), site, Words{"x.>"}, use); !added) return added.error();
    value_of(file.save());
    return {};
  }
  void remove(const std::string& name) const {
    DevicesFile file = value_of(DevicesFile::lock(devices));
    value_of(file.remove(Words{name}));
    value_of(file.save());
  }

  const TemporaryDirectory directory;
  const std::string devices = directory / "devices", state = directory / "state";
  const KeyPair office = new_key_pair();
  SimulatedClock clock;
  const PendingClaims pending{state, clock};
};

TEST_F(Enrolment, AddAndRemove_KeepEverySavedFormOfTheFile) {
  for (const std::string& form : saved_forms("# trucks\n" + line(1, "a telemetry.>"), true)) {
    replace_file(devices, form);
    ASSERT_TRUE(add(2, "b").ok());
    const DeviceTable after = table();
    ASSERT_EQ(after.devices().size(), 2U);
    EXPECT_EQ(after.devices()[0].subjects, Words{"telemetry.>"});
    EXPECT_TRUE(after.warnings().empty() && after.problems().empty());
    EXPECT_EQ(detect_encoding(file_text(devices)), detect_encoding(form));
    const bool has_odd_line_ends = form.ends_with(">\r") || form.starts_with("\r\n \n");  // they become uniform
    EXPECT_TRUE(has_odd_line_ends || file_text(devices).starts_with(form)) << testing::PrintToString(form);
    remove("a");
    EXPECT_EQ(table().devices().size(), 1U);
    EXPECT_TRUE(has(value_of(read_secret_text(devices, 1000)), "# trucks"));
  }
  using namespace std::string_literals;
  const std::string beyond_ascii = "\xff\xfe#\0\xfc\0\x3d\xd8\x9a\xde\r\0\n\0"s;
  replace_file(devices, beyond_ascii);
  ASSERT_TRUE(add(2, "b").ok());
  EXPECT_EQ(file_text(devices), beyond_ascii + ascii_as_utf16(line(2, "b x.>\r\n")));
}

TEST_F(Enrolment, Change_KeepsOwnerModeAndSymbolicLink) {
  const std::string real = directory / "real";
  std::filesystem::rename(devices, real);
  std::filesystem::create_symlink("real", devices);
  const uid_t owner = ::geteuid() == 0 ? 65534 : ::geteuid();
  ASSERT_EQ(::chown(real.c_str(), owner, static_cast<gid_t>(-1)), 0);
  ASSERT_EQ(::chmod(real.c_str(), 0640), 0);
  const FileStamp before = file_stamp(real);
  ASSERT_TRUE(add(1, "a").ok());
  struct stat facts{};
  ASSERT_EQ(::stat(real.c_str(), &facts), 0);
  EXPECT_NE(facts.st_ino, before.inode);
  EXPECT_EQ(facts.st_uid, owner);
  EXPECT_EQ(facts.st_mode & 0777, 0640U);
  EXPECT_TRUE(std::filesystem::is_symlink(devices));

  // The state that root creates belongs to the user who owns the gateway's directory.
  ASSERT_EQ(::chown((directory / ".").c_str(), owner, static_cast<gid_t>(-1)), 0);
  new_token("trucks");
  ASSERT_EQ(::stat(EnrolmentTokens::path(state).c_str(), &facts), 0);
  EXPECT_EQ(facts.st_uid, owner);
  EXPECT_EQ(facts.st_mode & 0777, 0600U);
}

TEST_F(Enrolment, ConcurrentChanges_AreAllKept) {
  {
    std::list<std::jthread> operators;
    for (std::uint32_t number = 0; number < 12; ++number)
      operators.emplace_back([this, number] { EXPECT_TRUE(add(number, std::to_string(number)).ok()); });
  }
  EXPECT_EQ(table().devices().size(), 12U);
}

TEST_F(Enrolment, UnusableSitesAndSubjects_AreRefused) {
  ASSERT_TRUE(add(1, "a").ok());
  const std::string before = file_text(devices);
  for (const std::string& site :
       Words{"a", ".", "..", "", "#a", "a b", "a/b", "a\nb", ">", "x.*", provisional_site("host", numbered_key(1))})
    EXPECT_FALSE(add(2, site).ok()) << site;
  EXPECT_FALSE(add(1, "b").ok());
  EXPECT_TRUE(add(1, "a").ok());
  EXPECT_EQ(file_text(devices), before);
  EXPECT_TRUE(add(2, "a", SiteUse::another_key).ok());

  for (const std::string& subject : Words{"", "pump/#", "pump/+/level", "pump.#", "pump/>", "#", "a..b", "a.>.b",
                                          "formerly", numbered_key(1).text(), numbered_key(1).fingerprint()})
    EXPECT_FALSE(parse_allowed_subjects(Words{subject}).ok()) << subject;
  EXPECT_EQ(value_of(parse_allowed_subjects(Words{"a.>, b.*", "c#1\nd"})), (Words{"a.>", "b.*", "c#1", "d"}));
}

TEST_F(Enrolment, Remove_TakesEveryLineOfAKey_AndTheGrantsOfItsSite) {
  const std::string other = line(3, "b > # spare\n");
  replace_file(devices, line(1, "a >\n") + line(2, "a >\n") + line(1, "hidden >\n") + "a formerly z\n" + other);
  remove(numbered_key(1).fingerprint().substr(0, 16));
  EXPECT_EQ(file_text(devices), line(2, "a >\n") + "a formerly z\n" + other);
  remove("a");
  EXPECT_EQ(file_text(devices), other);
  EXPECT_FALSE(value_of(DevicesFile::lock(devices)).remove(Words{numbered_key(3).fingerprint().substr(0, 15)}).ok());
}

TEST_F(Enrolment, JoinedLinesAndMqttFilters_AreReported) {
  const auto findings = [](const std::string& text) {
    const DeviceTable parsed = DeviceTable::parse(text);
    std::string all;
    for (const Finding& finding : parsed.warnings()) all += finding.text;
    return all;
  };
  for (const std::string& first : Words{line(1, "a x.>"), line(1, "a x"), line(1, "a x "), line(1, "a x # note"),
                                        "# trucks", '#' + line(1, "a x"), "a formerly b"})
    EXPECT_TRUE(has(findings(first + line(2, "b >\n")), "a second key")) << first;
  for (const std::string& text : Words{'#' + line(1, "a x"), "## " + line(1, "a x"), "# was " + line(1, "a x")})
    EXPECT_EQ(findings(text), "") << text;
  EXPECT_TRUE(has(findings(line(1, "a x.> pump/#")), "subject 2 looks like an MQTT filter"));
}

TEST_F(Enrolment, ClaimsWithoutAToken_NeitherDisplaceNorReplaceThoseWithOne) {
  const EnrolmentToken token = new_token("trucks"), foreign(secret_of(5));
  note({claim(1, "a", &token)});
  note({claim(1, "replayed"), claim(2, "a", &foreign)});
  EXPECT_EQ(listed(), "a:trucks a:");

  std::vector<Claim> flood;
  flood.reserve(3 * kMostPlainClaims);
  for (std::uint32_t number = 0; number < 3 * kMostPlainClaims; ++number)
    flood.push_back(claim(10 + number, std::string(64, 'z')));
  note(flood);
  EXPECT_EQ(value_of(pending.read(table())).size(), kMostPlainClaims + 1);
  EXPECT_TRUE(listed().starts_with("a:trucks z"));
  EXPECT_LT(file_text(state + "/claims").size(), 170'000U);
}

TEST_F(Enrolment, FullListOfTokenClaims_KeepsTheEarlierOnes_UntilTheirTokenIsRevoked) {
  const EnrolmentToken leaked = new_token("leaked"), fresh = new_token("fresh");
  std::vector<Claim> claims;
  claims.reserve(kMostTokenClaims);
  for (std::uint32_t number = 1; number <= kMostTokenClaims; ++number)
    claims.push_back(claim(number, std::string(64, 'z'), &leaked));
  note(claims);
  const auto refused = pending.add(std::vector{claim(0, "a", &fresh)}, table());
  ASSERT_FALSE(refused.ok());
  EXPECT_EQ(refused.error().kind, ErrorKind::full);
  ASSERT_TRUE(revoke_enrolment_token(state, "leaked").ok());
  note({claim(0, "a", &fresh)});
  EXPECT_EQ(listed(), "a:fresh");
}

TEST_F(Enrolment, RepeatedClaim_WritesNothing_AndAnOldOneExpires) {
  note({claim(1, "a")});
  const FileStamp written = file_stamp(state + "/claims");
  clock.advance(kClaimLifetime - 1s);
  note({claim(1, "a")});
  EXPECT_EQ(file_stamp(state + "/claims"), written);
  EXPECT_EQ(listed(), "a:");
  clock.advance(2s);
  EXPECT_EQ(listed(), "");
}

TEST_F(Enrolment, RevokedToken_DisownsItsClaims_EvenIfItsNameIsUsedAgain) {
  const EnrolmentToken token = new_token("trucks");
  note({claim(1, "a", &token)});
  ASSERT_TRUE(revoke_enrolment_token(state, "trucks").ok());
  new_token("trucks");
  EXPECT_EQ(listed(), "a:");
  EXPECT_FALSE(create_enrolment_token(state, "trucks").ok());
}

TEST_F(Enrolment, AcceptAll_TakesOnlyUncontestedClaimsWithAToken) {
  const EnrolmentToken token = new_token("trucks");
  ASSERT_TRUE(add(1, "enrolled").ok());
  ASSERT_TRUE(remember_removed_keys(state, std::vector{numbered_key(8)}).ok());
  note({claim(2, "good", &token), claim(3, "good"), claim(4, "twice", &token), claim(5, "twice", &token),
        claim(6, "..", &token), claim(7, "enrolled", &token), claim(8, "stolen", &token), claim(9, "plain")});
  const std::vector<PendingClaim> claims = value_of(pending.read(table()));
  const AcceptOptions options{{">"}};
  {
    DevicesFile file = value_of(DevicesFile::lock(devices));
    EXPECT_EQ(accept_token_claims(claims, options, file).skipped.size(), 5U);
    value_of(file.save());
  }
  EXPECT_EQ(file_text(devices), line(1, "enrolled x.>\n") + line(2, "good >\n"));

  const auto accepts = [&](std::initializer_list<std::uint32_t> numbers) {
    Words names;
    names.reserve(numbers.size());
    for (const std::uint32_t number : numbers) names.push_back(numbered_key(number).fingerprint());
    DevicesFile file = value_of(DevicesFile::lock(devices));
    return accept_named_claims(claims, names, options, file).ok();
  };
  EXPECT_TRUE(accepts({4, 4, 8, 9}));
  EXPECT_FALSE(accepts({4, 5}));
  for (const std::uint32_t number : {1, 3, 6, 7, 99}) EXPECT_FALSE(accepts({number})) << number;
}

TEST_F(Enrolment, SiteThatChangedAfterItWasListed_IsAcceptedOnlyByName) {
  const EnrolmentToken token = new_token("trucks");
  const auto list = [&] { EXPECT_TRUE(pending.note_listed(value_of(pending.read(table())), table()).ok()); };
  note({claim(1, "harmless")});
  list();
  std::filesystem::remove(state + "/claims");  // as if a flood had displaced it
  note({claim(1, "valuable", &token)});
  list();
  const std::vector<PendingClaim> claims = value_of(pending.read(table()));
  EXPECT_EQ(doubts_about_claims(claims, table()), Words{"site was harmless"});
  DevicesFile file = value_of(DevicesFile::lock(devices));
  const Words names{numbered_key(1).fingerprint()};
  EXPECT_EQ(accept_token_claims(claims, {{">"}}, file).skipped.size(), 1U);
  EXPECT_FALSE(accept_named_claims(claims, names, {{">"}}, file).ok());
  EXPECT_TRUE(accept_named_claims(claims, names, {{">"}, "valuable"}, file).ok());
}

TEST_F(Enrolment, Flood_CostsFewWrites_AndDoesNotDelayAClaimWithAToken) {
  const EnrolmentToken token = new_token("trucks");
  const auto authenticator = value_of(Authenticator::create({directory / "office.key"}, devices));
  Log log(LogLevel::error, LogFormat::text);
  ClaimReceiver receiver(state, *authenticator, log);
  const auto began = std::chrono::steady_clock::now();
  FileStamp stamp;
  int writes = 0;
  for (std::size_t count = 0; count < 2 * kMostPlainClaims; ++count) {
    receiver.receive(seal_claim(new_key_pair(), office.public_key(), "junk", nullptr));
    const FileStamp now = file_stamp(state + "/claims");
    if (now.size > 0 && std::exchange(stamp, now).inode != now.inode) ++writes;
  }
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  EXPECT_LE(writes, 1 + std::log2(1 + took / 250ms));
  EXPECT_EQ(receiver.receive(seal_claim(new_key_pair(), office.public_key(), "a", &token)), Refusal::device_unknown);
  // Limit: the flood must not delay this claim.
  EXPECT_TRUE(
      eventually([&] { return has(file_text(state + "/claims-with-token"), " a "); }, std::chrono::seconds(20)));
  EXPECT_FALSE(receiver.alert().has_value());
}

TEST_F(Enrolment, UnusableStateDirectory_RaisesAnAlert) {
  replace_file(state, "a file");
  const auto authenticator = value_of(Authenticator::create({directory / "office.key"}, devices));
  Log log(LogLevel::error, LogFormat::text);
  ClaimReceiver receiver(state, *authenticator, log);
  receiver.receive(seal_claim(new_key_pair(), office.public_key(), "a", nullptr));
  EXPECT_TRUE(eventually([&] { return has(receiver.alert().value_or(Alert()).problem, state); }));
}

TEST_F(Enrolment, OnlyAGeneratedSite_MayDifferFromTheEnrolledOne) {
  TestDevice truck{"truck-07"};
  replace_file(devices, truck.line());
  const auto authenticator = value_of(Authenticator::create({directory / "office.key"}, devices));
  const auto site_at_hub = [&](const std::string& site) -> std::string {
    truck.site = site;
    const OpenedBundle opened = authenticator->open(truck.seal(office, truck.records({"a"})));
    const auto* refused = std::get_if<RefusedBundle>(&opened);
    return refused != nullptr ? refusal_code(refused->refusal).code : std::get<0>(opened)->site();
  };
  EXPECT_EQ(site_at_hub(provisional_site("host", truck.key.public_key())), "truck-07");
  EXPECT_EQ(site_at_hub(provisional_site("host", office.public_key())), "site_refused");
}

TEST_F(Enrolment, AGeneratedSite_IsRefusedInTheKeysOfAnotherDevice) {
  const TestDevice truck{"truck-07"}, rotated{"truck-07"}, other{"truck-08"}, granted{"truck-09"};
  const std::string generated = provisional_site("host", truck.key.public_key());
  replace_file(devices,
               truck.line() + rotated.line() + other.line() + granted.line() + "truck-09 formerly " + generated + '\n');
  const auto authenticator = value_of(Authenticator::create({directory / "office.key"}, devices));
  const auto is_refused = [&](const TestDevice& sender, const std::string& site_in_key, const std::string& key_site) {
    const auto records = TestDevice{site_in_key}.records({"a"});
    return std::holds_alternative<RefusedBundle>(
        authenticator->open(sender.seal(office, records, {sender.site, key_site})));
  };
  for (const TestDevice* sender : {&truck, &rotated, &other, &granted}) {
    EXPECT_EQ(is_refused(*sender, generated, generated), sender == &other) << sender->site;
    EXPECT_EQ(is_refused(*sender, generated, sender->site), sender == &other) << sender->site;
  }
  const std::string unowned = provisional_site("host", office.public_key());
  EXPECT_FALSE(is_refused(other, unowned, unowned));
}

TEST(EnrolmentWait, UnknownDevice_AsksOftenAtFirst_ButNotOnABudget) {
  const auto longest_wait = [](const char* code, bool metered, int failures) {
    Heartbeat heartbeat(true, std::nullopt, 0s);
    std::mt19937_64 random(failures);
    Nanoseconds longest(0);
    for (int count = 0; count < failures; ++count) {
      heartbeat.failed(code, metered, random(), 0s);
      longest = std::max(longest, heartbeat.due(true, true));
    }
    return longest;
  };
  EXPECT_LE(longest_wait("device_unknown", false, 360), 11s);
  EXPECT_GT(longest_wait("device_unknown", false, 400), 1min);
  EXPECT_GT(longest_wait("device_unknown", true, 1), 1min);
  EXPECT_GT(longest_wait("unreachable", false, 40), 1min);
}

// Replies to every message with one refusal.
struct RefusingLink : GatewayLink {
  Result<void> connect(const std::stop_token& /*stop*/) override { return {}; }
  bool alive() const override { return true; }
  std::size_t max_payload() const override { return kMaxClaimBytes; }
  Result<std::uint64_t> send(ByteView message, bool /*urgent*/) override {
    bytes += message.size();
    return ++sent;
  }
  Result<std::vector<Response>> receive(const std::function<void()>& /*meanwhile*/) override {
    return take_responses();
  }
  std::vector<Response> take_responses() override { return {{sent, nullptr, clear_refusal(Refusal::device_unknown)}}; }
  void abort() override {}

  std::uint64_t sent = 0, bytes = 0;
};

TEST_F(Enrolment, UnknownDevice_SendsFewClaims) {
  write_key_pair(directory / "device.key", new_key_pair());
  RefusingLink link;
  ClaimSender sender(directory / "device.key", directory / "office.key.pub", "truck-07", clock);
  const auto fail_with = [&](const char* code) {
    const Outcome outcome = sender.explained(hold_target(code));
    sender.send_if_due(link);
    return outcome.detail;
  };
  EXPECT_TRUE(has(fail_with("site_refused"), "the site truck-07"));
  EXPECT_EQ(link.sent, 0U);
  for (int minute = 0; minute < 24 * 60; ++minute, clock.advance(1min)) fail_with("device_unknown");
  EXPECT_EQ(link.sent, 12U);
  EXPECT_LT(link.bytes, 1500U);

  fail_with("device_unknown");
  const std::uint64_t before = link.sent;
  replace_file(directory / kEnrolmentTokenFile, "typo");
  EXPECT_TRUE(has(fail_with("device_unknown"), "token is not used"));
  EXPECT_EQ(link.sent, before + 1);
  sender.note_enrolled();
  fail_with("device_unknown");
  EXPECT_EQ(link.sent, before + 2) << "it has been removed";
}

}  // namespace
}  // namespace holdfast
