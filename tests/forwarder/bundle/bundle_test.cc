#include "forwarder/bundle/bundle.h"
#include "forwarder/returned_record.h"

#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <random>
#include <sstream>

#include "crypto/key_slot.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/bundle/receipt.h"
#include "spool/record/identity.h"
#include "tests/support/paths.h"
#include "tests/support/seed.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

KeyPair pair_of(std::uint8_t byte) {
  EXPECT_TRUE(init_crypto());
  std::array<std::uint8_t, SecretKey::kSize> bytes{};
  bytes.fill(byte);
  return KeyPair(SecretKey::copy_of(bytes));
}

Bytes bytes_of(std::string_view text) {
  return {text.begin(), text.end()};
}

template <typename Value>
std::string result_of(const OrRefusal<Value>& result) {
  const auto* refusal = std::get_if<Refusal>(&result);
  return refusal == nullptr ? "ok" : refusal_code(*refusal).code;
}

std::vector<Delivery> deliveries_of(const std::vector<DueRecord>& records) {
  std::vector<Delivery> deliveries;
  deliveries.reserve(records.size());
  for (const DueRecord& record : records) deliveries.push_back({&record, ""});
  return deliveries;
}

void expect_same(const std::vector<DueRecord>& got, const std::vector<DueRecord>& sent) {
  ASSERT_EQ(got.size(), sent.size());
  const auto facts = [](const DueRecord& one) {
    return std::tie(one.sequence, one.priority, one.key, one.accepted_wall_ns, one.clock_trusted);
  };
  for (std::size_t i = 0; i < sent.size(); ++i) {
    EXPECT_EQ(facts(got[i]), facts(sent[i])) << i;
    EXPECT_TRUE(got[i].envelope == sent[i].envelope) << i;
  }
}

class BundleTest : public testing::Test {
 protected:
  BundleTest() {
    constexpr std::int64_t kAccepted = 1'700'000'000'000'000'000;
    records[0] = {
        10,        {},  5, "seq:truck-07:EDGE:41:1000", {"local", "pump.7", {}, bytes_of("21.5"), {"EDGE", 41, 1000}},
        kAccepted, true};
    records[1] = {9,
                  {},
                  2,
                  "field:id:number:7",
                  {"local", "pump.7", {{"Kind", "alarm"}}, Bytes(40, 'x'), {"EDGE", 42, 2000}},
                  kAccepted,
                  false};
  }

  struct Vector {
    std::string expected;
    Bytes message;
  };
  static std::map<std::string, Vector> vectors(const std::string& wanted) {
    std::map<std::string, Vector> found;
    std::ifstream file(source_dir() + "/forwarder/bundle/vectors.txt");
    for (std::string line; std::getline(file, line);) {
      std::string kind, name, expected, hex;
      if (!(std::istringstream(line) >> kind >> name >> expected >> hex) || kind != wanted) continue;
      Vector& vector = found[name] = {expected, {}};
      for (std::size_t at = 0; at < hex.size(); at += 2)
        vector.message.push_back(static_cast<std::uint8_t>(std::stoi(hex.substr(at, 2), nullptr, 16)));
    }
    return found;
  }

  const KeyPair device_keys = pair_of(1), gateway_keys = pair_of(2);
  const Channel device{ChannelSide::device, device_keys, gateway_keys.public_key()};
  const Channel gateway{ChannelSide::gateway, gateway_keys, device_keys.public_key()};
  BundleOrigin origin{"truck-07", "truck-07"};
  std::vector<DueRecord> records{2};
};

TEST_F(BundleTest, ReusedCompressor_WritesTheSameBytes) {
  SectionWriter reused(kBundleZstdLevel);
  for (const int numbers : {50'000, 10, 3000, 50'000}) {
    std::string text;
    for (int number = 0; number < numbers; ++number) text += std::to_string(number % 977 * number);
    records[0].envelope.payload = bytes_of(text);
    EXPECT_EQ(encode_bundle(origin, deliveries_of(records), true, &reused),
              encode_bundle(origin, deliveries_of(records), true));
  }
}

TEST_F(BundleTest, BundleVectors_GiveTheirResults) {
  const auto all = vectors("bundle");
  ASSERT_GE(all.size(), 18U);
  for (const auto& [name, vector] : all) {
    SCOPED_TRACE(name);
    const auto opened = open_bundle(gateway, vector.message);
    EXPECT_EQ(result_of(opened), vector.expected);
    if (const auto* bundle = std::get_if<Bundle>(&opened)) expect_same(bundle->records, records);
  }
  Nonce nonce{};
  nonce.fill(7);
  EXPECT_EQ(seal_message(MessageKind::bundle, device, encode_bundle(origin, deliveries_of(records), false), nonce),
            all.at("version_2").message);
  const Channel released(ChannelSide::device, device_keys, gateway_keys.public_key(), MessageVersion::v1);
  EXPECT_EQ(seal_message(MessageKind::bundle, released, encode_bundle(origin, deliveries_of(records), false), nonce),
            all.at("plain").message);
  const DeviceHealth health{"0.2.0",
                            12,
                            3000,
                            std::chrono::seconds(60),
                            0,
                            4096,
                            8192,
                            std::nullopt,
                            std::nullopt,
                            std::chrono::hours(24),
                            {"quarantine"}};
  EXPECT_EQ(std::get<Bundle>(open_bundle(gateway, all.at("compressed_with_health").message)).origin.health, health);
}

TEST_F(BundleTest, ReceiptVectors_GiveTheirResults) {
  const ShortDigest digest = short_digest(vectors("bundle").at("plain").message);
  const auto all = vectors("receipt");
  ASSERT_GE(all.size(), 12U);
  for (const auto& [name, vector] : all)
    EXPECT_EQ(result_of(outcomes_of_reply(device, vector.message, digest, 2)), vector.expected) << name;
  Nonce nonce{};
  nonce.fill(8);
  const Receipt receipt{digest, std::nullopt, {accepted(), rejected(Reason::oversize, "too big")}};
  const Channel to_released(ChannelSide::gateway, gateway_keys, device_keys.public_key(), MessageVersion::v1);
  EXPECT_EQ(seal_message(MessageKind::receipt, to_released, encode_receipt(receipt), nonce),
            all.at("delivered_and_rejected").message);
}

TEST_F(BundleTest, EveryFlippedBitAndEveryCut_IsRefused) {
  const Bytes message = seal_bundle(device, origin, deliveries_of(records), true);
  for (std::size_t at = 0; at < message.size(); ++at) {
    EXPECT_NE(result_of(open_bundle(gateway, ByteView(message).first(at))), "ok") << at;
    for (int bit = 0; bit < 8; ++bit) {
      Bytes altered = message;
      altered[at] ^= static_cast<std::uint8_t>(1 << bit);
      EXPECT_NE(result_of(open_bundle(gateway, altered)), "ok") << at;
    }
  }
}

TEST_F(BundleTest, RecordsOfEveryIdentity_ComeBackUnchanged_AlsoFromARenamedDevice) {
  std::mt19937_64 random(test_seed());
  const std::vector<IdentityRule> rules{{Strategy::stream_sequence},
                                        {Strategy::request},
                                        {Strategy::message_id, MessageIdScope::global},
                                        {Strategy::message_id, MessageIdScope::site},
                                        {Strategy::message_id, MessageIdScope::stream},
                                        {Strategy::payload_hash}};
  DeviceHealth health;
  health.version = "1";
  health.budget_bytes = 0;
  health.holds = {"a", "b"};
  origin = {"new-name", "old:name%", health};
  records.assign(500, {});
  for (DueRecord& record : records) {
    Envelope& envelope = record.envelope;
    envelope = {"source", "s." + std::to_string(random() % 200), {{"Nats-Msg-Id", "id \xff"}, {"", ""}}, {}, {}};
    envelope.origin = {random() % 2 == 0 ? "" : "EDGE", random(), static_cast<std::int64_t>(random())};
    envelope.payload.assign(random() % 300, static_cast<std::uint8_t>(random()));
    const std::string site = random() % 5 == 0 ? origin.site : origin.key_site;
    record.key = std::get<Identity>(identify(rules[random() % rules.size()], site, envelope)).key;
    if (random() % 7 == 0) record.key += ":conflict:00";
    if (random() % 9 == 0) {
      envelope.payload.clear();
      envelope.payload_omitted = true;
      envelope.original_size = random();
    }
    record.sequence = random();
    record.priority = static_cast<Priority>(random() % kPriorities);
    record.accepted_wall_ns = static_cast<std::int64_t>(random());
    record.clock_trusted = random() % 2 == 0;
  }
  for (const bool compress : {false, true}) {
    const auto opened = open_bundle(gateway, seal_bundle(device, origin, deliveries_of(records), compress));
    ASSERT_EQ(result_of(opened), "ok");
    const auto& bundle = std::get<Bundle>(opened);
    expect_same(bundle.records, records);
    EXPECT_EQ(bundle.origin.site, origin.site);
    EXPECT_EQ(bundle.origin.key_site, origin.key_site);
    EXPECT_EQ(bundle.origin.health, origin.health);
  }
}

TEST_F(BundleTest, RecordWithLargeHeaders_KeepsItsKey) {
  for (const std::size_t size : {65'000U, 66'000U}) {
    records[0].envelope.headers = {{"Large", std::string(size, 'x')}};
    const auto opened = open_bundle(gateway, seal_bundle(device, origin, deliveries_of(records), true));
    ASSERT_EQ(result_of(opened), "ok");
    expect_same(std::get<Bundle>(opened).records, records);
  }
}

TEST_F(BundleTest, LargestRecord_Passes_AndOneByteMoreIsRefused) {
  records.resize(1);
  Bytes& payload = records[0].envelope.payload;
  payload.resize(payload.size() + kMaxBundledRecordBytes - bundled_size(records[0]));
  EXPECT_EQ(result_of(open_bundle(gateway, seal_bundle(device, origin, deliveries_of(records), false))), "ok");
  payload.push_back(0);
  EXPECT_EQ(result_of(decode_bundle(encode_bundle(origin, deliveries_of(records), true))), "bundle_too_large");
}

Outcome read_hold(std::string_view detail) {
  VarintWriter out;
  out.number(3);
  out.text("forbidden");
  out.number(0);
  out.text(detail);
  VarintReader in(out.bytes());
  return read_outcome(in);
}

TEST(ReceiptDetail, OfAReleasedGateway_BecomesFields) {
  const Outcome routed = read_hold("at the gateway's target api: HTTP 403, no: really");
  EXPECT_TRUE(routed.relayed && routed.scope == FailureScope::hub_target && !routed.partly_delivered);
  EXPECT_EQ(routed.hub_faults, (std::vector<HubFault>{{"api", "forbidden"}}));
  EXPECT_EQ(routed.detail, "HTTP 403, no: really");
  const Outcome partly = read_hold("at the gateway, partly delivered; waiting for db, api");
  EXPECT_TRUE(partly.partly_delivered && partly.scope == FailureScope::unknown && partly.detail.empty());
  EXPECT_EQ(partly.hub_faults, (std::vector<HubFault>{{"db or api", "forbidden"}}));
  EXPECT_TRUE(read_hold("HTTP 403").relayed && read_hold("HTTP 403").hub_faults.empty());
}

TEST(ReceiptDetail, KeepsTheReleasedPrefixes_AndEachTargetsCause) {
  Outcome hold = hold_lane("forbidden");
  hold.hub_faults = {{"api", "forbidden", {403}}, {"db", "unreachable"}};
  const auto expect_wire = [&](const std::string& start) {
    const std::string wire = start + " [failing api forbidden HTTP 403; db unreachable]";
    VarintWriter out;
    write_outcome(hold, out);
    EXPECT_TRUE(as_text(out.bytes()).ends_with(wire)) << as_text(out.bytes());
    VarintReader in(out.bytes());
    const Outcome read = read_outcome(in);
    EXPECT_EQ(read.hub_faults, hold.hub_faults);
    EXPECT_EQ(read.partly_delivered, hold.partly_delivered);
    EXPECT_EQ(read.detail.substr(0, 3), hold.partly_delivered ? "" : hold.detail.substr(0, 3));
  };
  expect_wire("at the gateway");
  hold.scope = FailureScope::hub_target;
  expect_wire("at the gateway's target api, db");
  hold.detail.assign(2000, 'x');
  expect_wire("xxx");
  hold.partly_delivered = true;
  expect_wire("at the gateway, partly delivered; waiting for api, db:");
}

TEST(ReceiptDetail, ReturnedRecord_DiffersFromTheFailureBeforeIt) {
  Receipt receipt;
  receipt.outcomes = {at_hub_target(retry("server_error"), "api"),
                      at_hub_target(returned_behind("server_error"), "api")};
  const auto outcomes = std::get<Receipt>(decode_receipt(encode_receipt(receipt))).outcomes;
  EXPECT_FALSE(was_returned(outcomes.at(0)));
  EXPECT_TRUE(was_returned(outcomes.at(1)));
  EXPECT_EQ(outcomes.at(1).detail, "an earlier record of its subject has failed");
}

TEST(ReceiptDetail, RefusalOfEveryItem_IsPartlyStoredOnlyForReleasedDevices) {
  Outcome whole = rejected(Reason::rejected, "old");
  whole.forbids_repeat = true;
  VarintWriter out;
  write_outcome(whole, out);
  EXPECT_EQ(as_text(out.bytes()), "\x05\x2c\x17nothing was stored; old");

  // The last ones lose their text, because the receipt is full.
  Receipt receipt;
  whole.words.assign(900, 'x');
  for (int round = 0; round < 50; ++round)
    receipt.outcomes.insert(receipt.outcomes.end(), {whole, rejected(Reason::rejected, whole.words),
                                                     rejected(Reason::partly_stored, whole.words)});
  const auto outcomes = std::get<Receipt>(decode_receipt(encode_receipt(receipt))).outcomes;
  ASSERT_EQ(outcomes.size(), receipt.outcomes.size());
  EXPECT_EQ(outcomes.front().words, whole.words);
  EXPECT_EQ(outcomes.back().words, "");
  for (std::size_t i = 0; i < outcomes.size(); ++i) {
    EXPECT_EQ(outcomes[i].reason, receipt.outcomes[i].reason) << i;
    EXPECT_EQ(is_final_at_once(outcomes[i]), i % 3 != 1) << i;
  }
}

TEST_F(BundleTest, Receipt_KeepsEveryKindOfOutcome_AndStaysSmall) {
  Receipt receipt;
  receipt.outcomes = {accepted(OutcomeKind::duplicate), retry("refused", std::chrono::seconds(3)),
                      with_detail(hold_lane("no_resources"), "full\x1b[2J"), hold_target("of_a_later_version")};
  const auto outcomes = std::get<Receipt>(decode_receipt(encode_receipt(receipt))).outcomes;
  ASSERT_EQ(outcomes.size(), 4U);
  for (std::size_t i = 0; i < outcomes.size(); ++i) EXPECT_EQ(outcomes[i].kind, receipt.outcomes[i].kind);
  EXPECT_EQ(outcomes[1].retry_after, std::chrono::seconds(3));
  EXPECT_STREQ(outcomes[2].state, "no_resources");
  EXPECT_EQ(outcomes[2].detail, "full?[2J");
  EXPECT_STREQ(outcomes[3].state, "unknown_error");

  receipt.outcomes.assign(kMaxBundleRecords, accepted());
  EXPECT_LE(encode_receipt(receipt).size(), 24U);
  for (std::size_t i = 0; i < kMaxBundleRecords; ++i)
    receipt.outcomes[i] = rejected(Reason::rejected, std::to_string(i) + std::string(2000, 'x'));
  EXPECT_LE(encode_receipt(receipt).size(), 200'000U) << "a server's default max_payload is 1 MiB";
}

TEST_F(BundleTest, PublicKey_IsRefusedExactlyWhenKeyExchangeWouldFail) {
  std::vector<PublicKey> keys;
  for (int low = 0; low < 256; ++low) {  // the values around 0 and around the prime
    PublicKey small, large;
    large.bytes.fill(0xff);
    small.bytes[0] = large.bytes[0] = static_cast<std::uint8_t>(low);
    keys.insert(keys.end(), {small, large});
  }
  for (const std::string hex : {"e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800",
                                "5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157"}) {
    PublicKey& key = keys.emplace_back();
    for (std::size_t at = 0; at < key.bytes.size(); ++at)
      key.bytes.at(at) = static_cast<std::uint8_t>(std::stoi(hex.substr(2 * at, 2), nullptr, 16));
  }
  int refused = 0;
  for (PublicKey key : keys) {
    for (int top_bit = 0; top_bit < 2; ++top_bit) {
      key.bytes.back() ^= 0x80;
      EXPECT_EQ(PublicKey::parse(key.text()).has_value(), is_usable_public_key(key.bytes)) << key.text();
      refused += is_usable_public_key(key.bytes) ? 0 : 1;
    }
  }
  EXPECT_EQ(refused, 14);
}

TEST_F(BundleTest, KeyFiles_AreReadAsEditorsSaveThem_AndAMixUpIsExplained) {
  const TemporaryDirectory directory;
  Bytes line;
  device_keys.render(line);
  std::ofstream(directory / "key") << "\xef\xbb\xbf\r\n" << as_text(line);
  std::ofstream(directory / "key.pub") << " " << device_keys.public_key().text() << " \r\n";
  EXPECT_EQ(read_key_pair_file(directory / "key")->public_key(), device_keys.public_key());
  EXPECT_EQ(*read_public_key_file(directory / "key.pub"), device_keys.public_key());
  EXPECT_NE(read_key_pair_file(directory / "key.pub").error().text.find("holds a public key"), std::string::npos);
  EXPECT_NE(read_public_key_file(directory / "key").error().text.find("holds a private key"), std::string::npos);
  EXPECT_EQ(PublicKey::parse(PublicKey{}.text()), std::nullopt) << "a point of low order";
}

}  // namespace
}  // namespace holdfast
