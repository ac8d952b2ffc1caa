// Records in parts without a network: the messages, the gateway's cache, and the sizes that a link leads to.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <map>
#include <random>
#include <sstream>

#include "appliance/gateway/parts/part_receiver.h"
#include "crypto/key_slot.h"
#include "forwarder/targets/gateway/part_pacing.h"
#include "tests/appliance/gateway/enrolled.h"
#include "tests/support/paths.h"
#include "tests/support/program.h"
#include "tests/support/seed.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

constexpr std::size_t kKiB = 1024, kMiB = kKiB * kKiB;

KeyPair pair_of(std::uint8_t byte) {
  EXPECT_TRUE(init_crypto());
  std::array<std::uint8_t, SecretKey::kSize> bytes{};
  bytes.fill(byte);
  return KeyPair(SecretKey::copy_of(bytes));
}

template <typename Value>
std::string result_of(const OrRefusal<Value>& result) {
  const auto* refusal = std::get_if<Refusal>(&result);
  return refusal == nullptr ? "ok" : refusal_code(*refusal).code;
}

std::map<std::string, std::pair<std::string, Bytes>> vectors(const std::string& wanted) {
  std::map<std::string, std::pair<std::string, Bytes>> found;
  std::ifstream file(source_dir() + "/forwarder/bundle/vectors.txt");
  for (std::string line; std::getline(file, line);) {
    std::string kind, name, expected, hex;
    if (!(std::istringstream(line) >> kind >> name >> expected >> hex) || kind != wanted) continue;
    auto& vector = found[name] = {expected, {}};
    for (std::size_t at = 0; at < hex.size(); at += 2)
      vector.second.push_back(static_cast<std::uint8_t>(std::stoi(hex.substr(at, 2), nullptr, 16)));
  }
  return found;
}

DueRecord photo_of(std::size_t bytes, std::uint64_t number = 1) {
  DueRecord record{number,
                   {},
                   5,
                   fmt::format("msg:{}", number),
                   {"local", "photo.7", {{"Kind", "photo"}}, {}, {"EDGE", 41, 1000}},
                   1'700'000'000'000'000'000,
                   true};
  record.envelope.payload.assign(bytes, 'x');
  return record;
}

TEST(PartFormat, Vectors_GiveTheirResults) {
  const KeyPair device_keys = pair_of(1), gateway_keys = pair_of(2);
  const Channel device{ChannelSide::device, device_keys, gateway_keys.public_key(), MessageVersion::v1};
  const Channel gateway{ChannelSide::gateway, gateway_keys, device_keys.public_key(), MessageVersion::v1};
  const auto parts = vectors("part"), answers = vectors("part_answer");
  ASSERT_GE(parts.size(), 12U);
  ASSERT_GE(answers.size(), 10U);
  for (const auto& [name, vector] : parts)
    EXPECT_EQ(result_of(open_offer_or_part(gateway, vector.second)), vector.first) << name;

  const DueRecord record = photo_of(4100);
  const SplitRecord split({"truck-07", "truck-07"}, record);
  Nonce nonce{};
  nonce.fill(7);
  EXPECT_EQ(split.seal_offer(device, false, nonce), parts.at("offer").second);
  EXPECT_EQ(split.seal_offer(device, true, nonce), parts.at("finished").second);
  EXPECT_EQ(split.seal_part(device, {4096, split.offer().size}, false, nonce), parts.at("last").second);
  Bytes content = std::get<Part>(open_offer_or_part(gateway, parts.at("first_compressed").second)).data;
  ByteWriter(content).raw(std::get<Part>(open_offer_or_part(gateway, parts.at("last").second)).data);
  EXPECT_TRUE(join_record(split.offer(), content).value_or(DueRecord()).envelope == record.envelope);
  for (std::size_t at = 4090; at < content.size(); ++at) {
    Bytes altered = content;
    altered[at] ^= 1;
    EXPECT_FALSE(join_record(split.offer(), altered)) << at;
  }

  const ShortDigest request = short_digest(parts.at("offer").second);
  for (const auto& [name, vector] : answers)
    EXPECT_EQ(result_of(answer_of_reply(device, vector.second, request, split.offer())), vector.first) << name;
  nonce.fill(8);
  const PartAnswer answer{
      request, transfer_id(device.device(), split.offer()), {1, 2, 3, 4, 5, 6, 7, 8}, {}, accepted()};
  EXPECT_EQ(seal_part_answer(gateway, answer, nonce), answers.at("delivered").second);
}

TEST(PartFormat, TransferId_DependsOnEachOfItsFields) {
  const Offer offer{"a", "a", "key", "b", 100, 50, {}};
  std::vector<Offer> others(5, offer);
  others[0].key += 'x';
  others[1].subject += 'x';
  ++others[2].size;
  ++others[3].payload_size;
  ++others[4].digest[0];
  for (const Offer& other : others) EXPECT_NE(transfer_id({}, other), transfer_id({}, offer));
  EXPECT_NE(transfer_id({1}, offer), transfer_id({}, offer));
}

TEST(PartFormat, AnswerWithVeryManyGaps_ClaimsNothingThatIsMissing) {
  PartAnswer answer;
  for (std::uint64_t gap = 0; gap < 1000; ++gap)
    answer.missing.push_back({2 * gap * kPartUnit, (2 * gap + 1) * kPartUnit});
  const auto decoded = std::get<PartAnswer>(decode_part_answer(encode_part_answer(answer)));
  EXPECT_EQ(decoded.missing.size(), 64U);
  for (const ByteRange& range : decoded.missing) remove_range(answer.missing, range);
  EXPECT_TRUE(answer.missing.empty());
}

class PartsAtAGateway : public testing::Test {
 protected:
  PartsAtAGateway() {
    write_key_pair(directory / "gateway.key", key);
    replace_file(directory / "devices", truck.line("photo.>") + other.line());
    authenticator = *Authenticator::create({directory / "gateway.key"}, directory / "devices");
    config.directory = directory / "state/parts";
  }

  AuthenticPart open(ByteView message) const { return std::get<AuthenticPart>(authenticator->open_part(message)); }
  // An empty range makes an offer. Each call has a new receiver, as after a restart.
  PartAnswer send(const TestDevice& device, const DueRecord& record, ByteRange range = {}, PartsBy by = PartsBy::link) {
    const SplitRecord split({device.site, device.site}, record);
    range.end = std::min<std::uint64_t>(range.end, split.offer().size);
    const Channel channel = device.channel(key);
    const Bytes message = range.size() == 0 ? split.seal_offer(channel) : split.seal_part(channel, range, false);
    return PartReceiver(config).receive(open(message), message, by);
  }
  std::string hold_of(const TestDevice& device, const DueRecord& record, PartsBy by = PartsBy::link) {
    return send(device, record, {}, by).outcome.value_or(accepted()).state;
  }
  AuthenticPart offer_of(const DueRecord& record) const {
    return open(SplitRecord({truck.site, truck.site}, record).seal_offer(truck.channel(key)));
  }
  PartReceiver::Joined join(const DueRecord& record) const { return PartReceiver(config).join(offer_of(record)); }
  // The records' directories, or their parts.
  std::vector<std::string> cached(bool parts = false) const {
    std::vector<std::string> paths;
    std::error_code error;
    for (const auto& entry : fs::recursive_directory_iterator(config.directory, error)) {
      if (parts ? entry.is_regular_file() && entry.file_size() > sizeof(CacheId) : entry.is_directory())
        paths.push_back(entry.path());
    }
    std::ranges::sort(paths);
    return paths;
  }
  void age(Nanoseconds time) const {
    for (const std::string& path : cached()) fs::last_write_time(path, fs::last_write_time(path) - time);
  }

  const TemporaryDirectory directory;
  const KeyPair key = new_key_pair();
  TestDevice truck{"truck-07"}, other{"truck-08"};
  std::unique_ptr<Authenticator> authenticator;
  PartsConfig config;
};

TEST_F(PartsAtAGateway, PartsInAnyOrder_OverlappingAndTwice_GiveTheRecordWithAllItsFields) {
  std::mt19937 random(test_seed());
  DueRecord record = photo_of(100'000);
  std::ranges::generate(record.envelope.payload, [&] { return static_cast<std::uint8_t>(random()); });
  record.envelope.headers.push_back({"Long", std::string(20'000, 'h')});
  record.envelope.reading = {.is_marked = true, .has_own_time = true, .own_time_ns = 7, .first_sequence = 3};
  for (PartAnswer answer = send(truck, record); !is_complete(answer);) {
    ASSERT_FALSE(answer.outcome);
    EXPECT_EQ(join(record).bundle, nullptr);
    const std::uint64_t first = random() % 30 * kPartUnit;
    answer = send(truck, record, {first, first + (1 + random() % 4) * kPartUnit});
  }
  const PartReceiver::Joined joined = join(record);
  ASSERT_NE(joined.bundle, nullptr);
  const DueRecord& got = joined.bundle->content.records.at(0);
  Envelope expected = record.envelope;
  expected.provenance = Provenance{"truck-07", record.first_accepted()};
  EXPECT_TRUE(got.envelope == expected);
  EXPECT_EQ(std::tie(got.key, got.sequence, got.priority, got.accepted_wall_ns, got.clock_trusted),
            std::tie(record.key, record.sequence, record.priority, record.accepted_wall_ns, record.clock_trusted));
  EXPECT_EQ(joined.bundle->site(), "truck-07");
  const auto conclude = [&](const PartReceiver::Joined& with) {
    return PartReceiver(config).conclude(offer_of(record), with, accepted(OutcomeKind::duplicate)).outcome;
  };
  EXPECT_FALSE(conclude(joined).value_or(harmless_duplicate()).harmless);
  EXPECT_TRUE(conclude(join(record)).value_or(accepted()).harmless) << "the first delivery explains it";
}

TEST_F(PartsAtAGateway, RecordOfTheLargestSize_IsAccepted) {
  DueRecord record = photo_of(128 * kMiB);
  EXPECT_TRUE(SplitRecord::fits(record));
  EXPECT_EQ(hold_of(truck, record), "");
}

TEST_F(PartsAtAGateway, Cache_IsEncryptedAndPrivate) {
  const DueRecord record = photo_of(10'000);
  ASSERT_TRUE(is_complete(send(truck, record, {0, kMiB})));
  const std::string part = cached(true).at(0);
  for (const char* secret : {"xxxxxxxx", "photo", "msg:1", "truck-07"})
    EXPECT_EQ((part + file_text(part)).find(secret, config.directory.size()), std::string::npos) << secret;
  for (const std::string& path : {directory / "state", config.directory, cached().at(0), part})
    EXPECT_EQ(fs::status(path).permissions() & ~fs::perms::owner_all, fs::perms::none) << path;
}

TEST_F(PartsAtAGateway, TornAlteredOrExchangedFile_CostsOnlyThatPart) {
  DueRecord record = photo_of(10'000), twin = record;
  twin.envelope.payload[5000] = 'y';
  send(truck, twin, {4096, 8192});
  const std::string of_twin = file_text(cached(true).at(0));
  fs::remove_all(config.directory);
  for (const std::uint64_t first : {0, 4096, 8192}) send(truck, record, {first, first + kPartUnit});
  const std::string path = cached(true).at(1), intact = file_text(path);
  std::string flipped = intact;
  flipped[1000] ^= 1;
  for (const std::string& damaged : {std::string(), intact.substr(0, 2000), std::string(intact.size(), '\0'), flipped,
                                     file_text(cached(true).at(0)), of_twin}) {
    replace_file(path, damaged);
    const PartReceiver::Joined joined = join(record);
    EXPECT_EQ(joined.bundle, nullptr);
    EXPECT_EQ(joined.answer.missing, (ByteRanges{{4096, 8192}}));
    EXPECT_TRUE(is_complete(send(truck, record, {4096, 8192})));
  }
  const PartReceiver::Joined joined = join(record);
  ASSERT_NE(joined.bundle, nullptr);
  Envelope expected = record.envelope;
  expected.provenance = Provenance{"truck-07", record.first_accepted()};
  EXPECT_TRUE(joined.bundle->content.records.at(0).envelope == expected);
  EXPECT_FALSE(is_complete(send(other, record))) << "another device's parts do not count";
}

TEST_F(PartsAtAGateway, AuthenticPartsThatMissTheDigest_AreNeverDelivered) {
  DueRecord record = photo_of(10'000);
  const SplitRecord split({truck.site, truck.site}, record);
  record.envelope.payload[17] ^= 1;  // as faulty memory would
  const Bytes message = split.seal_part(truck.channel(key), {0, split.offer().size}, true);
  const PartReceiver receiver(config);
  ASSERT_TRUE(is_complete(receiver.receive(open(message), message, PartsBy::link)));
  const PartReceiver::Joined joined = receiver.join(open(message));
  EXPECT_EQ(joined.bundle, nullptr);
  EXPECT_EQ(words_of({joined.answer.outcome.value_or(accepted())}), "hold_lane:parts_cache_failed");
  EXPECT_TRUE(cached().empty());
}

TEST_F(PartsAtAGateway, UnknownDevicesForeignSitesAndForbiddenSubjects_StoreNothing) {
  DueRecord record = photo_of(10'000);
  const auto refusal_of = [&](const TestDevice& device, const std::string& site) -> std::string {
    const OpenedPart opened =
        authenticator->open_part(SplitRecord({site, site}, record).seal_part(device.channel(key), {0, 4096}, true));
    const auto* refused = std::get_if<RefusedBundle>(&opened);
    return refused == nullptr ? "" : refusal_code(refused->refusal).code;
  };
  EXPECT_EQ(refusal_of(TestDevice{"truck-07"}, "truck-07"), "device_unknown");
  EXPECT_EQ(refusal_of(truck, "truck-08"), "site_refused");
  record.key = "seq:truck-08:EDGE:41:1000";
  EXPECT_EQ(refusal_of(truck, "truck-07"), "site_refused");
  record = photo_of(10'000);
  record.envelope.subject = "secret.1";
  EXPECT_EQ(words_of({send(truck, record, {0, 4096}).outcome.value_or(accepted())}), "hold_lane:subject_forbidden");
  EXPECT_FALSE(fs::exists(config.directory));
}

TEST_F(PartsAtAGateway, Limits_HoldNewRecords_UntilOthersAreDeliveredOrAbandoned) {
  config.device_bytes = kMiB;
  config.max_bytes = 3 * kMiB / 2;
  const DueRecord first = photo_of(600'000, 1), second = photo_of(600'000, 2), third = photo_of(600'000, 3);
  ASSERT_TRUE(is_complete(send(truck, first, {0, kMiB})));
  EXPECT_EQ(hold_of(truck, second), "parts_cache_full");
  EXPECT_EQ(hold_of(other, first, PartsBy::stick), "");
  (void)PartReceiver(config).conclude(offer_of(first), join(first), accepted());
  EXPECT_TRUE(is_complete(send(truck, first))) << "the receipt may have been lost";
  EXPECT_EQ(hold_of(truck, second), "");
  EXPECT_EQ(hold_of(truck, third), "parts_cache_full");
  age(3h);
  EXPECT_EQ(hold_of(truck, third), "");
  EXPECT_EQ(cached().size(), 2U);

  config.device_bytes = 2 * kMiB;
  EXPECT_EQ(hold_of(truck, second), "parts_cache_full") << "a stick's record stays for its next trip";
  EXPECT_EQ(hold_of(other, second, PartsBy::stick), "");
}

TEST_F(PartsAtAGateway, CompleteRecord_WaitsDaysForItsTarget_ButARejectedOneMakesWay) {
  config.device_bytes = kMiB;
  const DueRecord first = photo_of(600'000, 1), second = photo_of(600'000, 2), third = photo_of(600'000, 3);
  const PartCache cache(config);
  const auto conclude = [&](const DueRecord& record, const Outcome& outcome) {
    (void)PartReceiver(config).conclude(offer_of(record), join(record), outcome);
  };
  send(truck, first, {0, 10 * kPartUnit});
  EXPECT_EQ(cache.progress().arrived_bytes, 10 * kPartUnit);
  ASSERT_TRUE(is_complete(send(truck, first, {0, kMiB})));
  conclude(first, rejected(Reason::rejected, "too large"));
  EXPECT_EQ(cache.progress().records, 0U);
  conclude(first, retry("server_error"));
  EXPECT_EQ(cache.progress().records, 1U);
  age(25h);
  EXPECT_EQ(hold_of(truck, second), "parts_cache_full") << "it would have to be uploaded again";
  EXPECT_EQ(cache.progress().records, 0U);
  EXPECT_EQ(cache.progress().idle_records, 1U);
  age(48h);
  ASSERT_TRUE(is_complete(send(truck, second, {0, kMiB})));
  conclude(second, rejected(Reason::rejected, "too large"));
  EXPECT_EQ(hold_of(truck, third), "");
}

TEST_F(PartsAtAGateway, OverlappingParts_CannotFillTheDisk) {
  const DueRecord record = photo_of(200'000);
  std::uintmax_t most = 0;
  for (std::uint64_t first = 0; first < 25 * kPartUnit; first += kPartUnit) {
    send(truck, record, {first, first + 20 * kPartUnit});
    std::uintmax_t bytes = 0;
    for (const std::string& path : cached(true)) bytes += fs::file_size(path);
    most = std::max(most, bytes);
  }
  EXPECT_LE(most, 3 * 200'100U);
}

TEST_F(PartsAtAGateway, OldParts_AreForgotten_AndOtherFilesAreLeftAlone) {
  const DueRecord delivered = photo_of(10'000, 1), waiting = photo_of(10'000, 2), asked_for = photo_of(10'000, 3);
  for (const DueRecord* record : {&delivered, &waiting, &asked_for}) send(truck, *record, {0, kMiB});
  (void)PartReceiver(config).conclude(offer_of(delivered), join(delivered), accepted());
  fs::create_directory(config.directory + "/2024-01-01");
  const PartCache cache(config);
  age(std::chrono::days(40));
  cache.remove_old();
  EXPECT_EQ(cached().size(), 3U);
  EXPECT_TRUE(is_complete(send(truck, asked_for)));
  age(std::chrono::days(40));
  cache.remove_old();
  EXPECT_EQ(cached().size(), 2U);
  EXPECT_NE(join(asked_for).bundle, nullptr);
  EXPECT_TRUE(fs::exists(config.directory + "/2024-01-01"));
}

TEST_F(PartsAtAGateway, UnderRoot_FilesBelongToTheDirectorysOwner) {
  constexpr uid_t kGatewayUser = 12345;
  if (::geteuid() != 0) GTEST_SKIP() << "acting as another user takes root";
  fs::create_directory(directory / "state");
  fs::permissions(directory / "", fs::perms::others_exec, fs::perm_options::add);
  ASSERT_EQ(::chown((directory / "state").c_str(), kGatewayUser, kGatewayUser), 0);
  ASSERT_TRUE(is_complete(send(truck, photo_of(10'000), {0, kMiB}, PartsBy::stick)));
  for (const std::string& path : {config.directory, cached().at(0), cached(true).at(0)}) {
    struct stat facts{};
    ASSERT_EQ(::stat(path.c_str(), &facts), 0);
    EXPECT_EQ(facts.st_uid, kGatewayUser) << path;
  }
}

TEST_F(PartsAtAGateway, UnderRoot_FollowsNoLinkOfTheGatewaysUser) {
  constexpr uid_t kGatewayUser = 12345;
  if (::geteuid() != 0) GTEST_SKIP() << "acting as another user takes root";
  for (const char* name : {"state", "of-root"}) fs::create_directory(directory / name);
  fs::permissions(directory / "", fs::perms::others_exec, fs::perm_options::add);
  fs::create_directory_symlink(directory / "of-root", config.directory);
  ASSERT_EQ(::lchown(config.directory.c_str(), kGatewayUser, kGatewayUser), 0);
  EXPECT_FALSE(is_complete(send(truck, photo_of(10'000), {0, kMiB}, PartsBy::stick)));
  EXPECT_TRUE(fs::is_empty(directory / "of-root"));
}

TEST(GatewayStateDir, DependsOnlyOnWhereTheConfigurationIs) {
  const auto parts_dir = [](const std::string& keys, const std::string& directory) {
    return parse_gateway_config("[gateway]\n" + keys, directory).config.parts.directory;
  };
  EXPECT_EQ(parts_dir("", "/etc/holdfast"), "/var/lib/holdfast-gateway/parts");
  EXPECT_EQ(parts_dir("", "/srv/hub"), "/srv/hub/gateway-state/parts");
  EXPECT_EQ(parts_dir("[appliance]\nstate_dir = \"state\"", "/srv/hub"), "/srv/hub/state/parts");
  EXPECT_EQ(parts_dir("parts_dir = \"/srv/parts\"", "/etc"), "/srv/parts");
}

// Sends parts one after the other.
void carry(PartPacing& pacing, int parts, double bytes_per_second) {
  Nanoseconds now{0};
  for (; parts > 0; --parts) {
    const PartPacing::Mark mark = pacing.mark(now);
    now += std::chrono::duration_cast<Nanoseconds>(1s * (static_cast<double>(pacing.part_bytes()) / bytes_per_second));
    pacing.note_arrived(mark, pacing.part_bytes(), now);
  }
}

TEST(PartSizes, StartAt64KiB_GrowToASecondOfTheLink_AndHalveAfterACut) {
  PartPacing pacing;
  EXPECT_EQ(pacing.part_bytes(), 64 * kKiB);
  EXPECT_FALSE(pacing.has_space(1, 64 * kKiB)) << "the link may be very slow";
  carry(pacing, 30, 200'000);
  EXPECT_NEAR(pacing.part_bytes(), 200'000, 10);
  EXPECT_TRUE(pacing.has_space(1, 150'000));
  EXPECT_FALSE(pacing.has_space(2, 400'000)) << "an alarm waits behind them";
  pacing.note_cut();
  EXPECT_NEAR(pacing.part_bytes(), 100'000, 10);
  for (int cut = 0; cut < 10; ++cut) pacing.note_cut();
  EXPECT_EQ(pacing.part_bytes(), 4 * kKiB);
  EXPECT_TRUE(PartChoice().goes_in_parts(10'000, 10'000, pacing, 0s));

  PartPacing slow;
  carry(slow, 1, 1000);
  EXPECT_EQ(slow.part_bytes(), 4 * kKiB);
  EXPECT_FALSE(PartChoice().goes_in_parts(10'000, 10'000, slow, 0s));
}

TEST(PartSizes, GatewayWithoutParts_IsAskedAgainLater) {
  const PartPacing pacing;
  PartChoice choice;
  EXPECT_FALSE(choice.goes_in_parts(200'000, 20'000, pacing, 0s)) << "it compresses into one part";
  choice.note_large_outcome(false);
  EXPECT_TRUE(choice.goes_in_parts(200'000, 20'000, pacing, 0s));
  choice.note_without_parts(0s);
  choice.note_too_large_for_bundle(photo_of(2 * kMiB));
  EXPECT_FALSE(choice.goes_in_parts(kMiB, kMiB, pacing, 9min));
  EXPECT_TRUE(choice.goes_in_parts(2 * kMiB, 2 * kMiB, pacing, 9min));
  EXPECT_TRUE(choice.goes_in_parts(kMiB, kMiB, pacing, 11min));
}

}  // namespace
}  // namespace holdfast
