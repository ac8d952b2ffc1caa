// The workload of powercut_sources: the MQTT and NATS listeners and a drop directory in front of one spool, with their
// producers on the same machine. Message n is acknowledged once its PUBACK, its reply or a later PONG has arrived, or
// once its file is synced in the directory. From then on it must be in the directory, in the spool or at the hub,
// whole. Repeats are allowed.
// Some messages are lines of followed files. Each must be stored or still unread, and may have only one key.
// Some files are kept. Each must stay in its place, be stored if the source remembers it, and have only one key.
// The larger files travel in pieces, which are joined on the same disk. No file there may be partial.
#include <fmt/format.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <atomic>
#include <condition_variable>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <random>
#include <sstream>
#include <thread>

#include "appliance/intake/intake.h"
#include "appliance/intake/sources/directory/drop/directory_source.h"
#include "appliance/intake/sources/directory/follow/follow_source.h"
#include "appliance/intake/sources/mqtt/listener/listener_client.h"
#include "appliance/intake/sources/nats/listener/nats_peer.h"
#include "crypto/digest.h"
#include "crypto/text.h"
#include "spool/fs/path.h"
#include "tests/powercut/box.h"
#include "tests/powercut/joining_hub.h"
#include "tests/support/net/mqtt_socket.h"
#include "tests/support/net/nats_socket.h"

namespace holdfast {
namespace {

using std::chrono::milliseconds;

constexpr std::uint16_t kPort = 1883, kNatsPort = 4222;  // the guest has no other program
constexpr std::uint64_t kGroup = 32, kFilesInGroup = 8, kLinesInGroup = 2, kGroupsInLog = 32;
constexpr std::size_t kLineBytes = 64;  // divides a sector, so that no power cut tears a line
constexpr std::uint64_t kSpoolBytes = 64U << 20;
// Each piece takes several syncs, and a run lasts seconds. So a large file has only two, or none would be joined.
constexpr std::size_t kLargeMessageBytes = 80'000, kPiecedFileBytes = 81'000, kSmallPieceBytes = 50'000;

// Each group of numbers begins with files.
bool is_file(std::uint64_t number) {
  return number % kGroup < kFilesInGroup;
}

// The last of them are lines in a log.
bool is_line(std::uint64_t number) {
  return is_file(number) && number % kGroup >= kFilesInGroup - kLinesInGroup;
}

// The other messages of a group go over MQTT or NATS, in turn.
bool is_for_nats(std::uint64_t number) {
  return number / kGroup % 2 == 1;
}

// Such a group has no replies, and ends with a flush.
bool is_plain(std::uint64_t number) {
  return number / kGroup % 4 == 3;
}

// With a file in pieces in every eighth group.
bool is_kept(std::uint64_t number) {
  return number % kGroup == 2 || number % (8 * kGroup) == 1;
}

std::uint64_t index_in_log(std::uint64_t number) {
  return number / kGroup % kGroupsInLog * kLinesInGroup + number % kLinesInGroup;
}

std::string payload_of(std::uint64_t number) {
  if (is_line(number)) return fmt::format("{:<{}}", number, kLineBytes - 1);
  std::minstd_rand dice(static_cast<std::uint32_t>(number));
  std::string payload = fmt::format("{} ", number);
  std::size_t size = number % 61 == 3 ? kLargeMessageBytes : 100 + dice() % 6000;
  if (number % (4 * kGroup) == 1) size = kPiecedFileBytes;
  while (payload.size() < size) payload += static_cast<char>(dice() >> 8);
  return payload;
}

// 0 if it is not exactly a payload that was sent.
std::uint64_t number_of_payload(std::string_view payload) {
  const std::uint64_t number = parse_decimal<std::uint64_t>(payload.substr(0, payload.find(' '))).value_or(0);
  return number < kOutsideBytes && payload == payload_of(number) ? number : 0;
}

bool bring_up_loopback() {
  const Descriptor socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  ifreq request{};
  std::memcpy(request.ifr_name, "lo", 3);
  request.ifr_flags = IFF_UP;
  return ::ioctl(socket.get(), SIOCSIFFLAGS, &request) == 0;
}

}  // namespace

struct Box::Parts {
  using Acknowledged = std::function<void(std::uint64_t)>;

  Parts(std::string directory_in, Outside& outside_in, std::function<void(const std::string&)> wrong_in)
      : directory(std::move(directory_in)), outside(outside_in), wrong(std::move(wrong_in)) {}

  const std::string directory, state_dir = parent_path(directory), drop_dir = state_dir + "/drop";
  const std::string card_dir = state_dir + "/card";
  Outside& outside;
  const std::function<void(const std::string&)> wrong;
  std::unique_ptr<FileSystem> fs, drop, logs, card;
  const DirectoryOptions log_options{.name = "gauge",
                                     .directory = state_dir + "/logs",
                                     .subject = "files.gauge",
                                     .site = std::string(kSite),
                                     .state_dir = state_dir,
                                     .split_lines = true,
                                     .follows = true};
  SecretKey key = SecretKey::copy_of(std::array<std::uint8_t, SecretKey::kSize>{7});
  std::unique_ptr<Spool> spool;
  TargetNumber hub{};
  RouteNumber route{};
  JoiningHub joining_hub{state_dir + "/joined", std::string(kSite)};
  std::uint64_t files_found = 0, files_joined = 0, lines_stored = 0, kept_stored = 0;

  std::mutex mutex;
  std::condition_variable ended;
  bool end = false;

  bool ends_within(Nanoseconds time) {
    std::unique_lock lock(mutex);
    return ended.wait_for(lock, time, [&] { return end; });
  }
  template <typename T>
  bool failed(const char* what, const Result<T>& result) const {
    if (result || result.error().kind == ErrorKind::full || result.error().kind == ErrorKind::unavailable) return false;
    wrong(fmt::format("{}: {}", what, result.error().text));
    return true;
  }

  Result<void> open();
  void find_in_spool(std::vector<bool>& found);
  void find_in_directory(std::vector<bool>& found);
  void find_joined(std::vector<bool>& found);
  bool deliver_piece(const DueRecord& piece);
  void check_lines(const std::vector<bool>& found);
  void check_kept(const std::vector<bool>& found);
  void check_key(std::uint64_t number, const std::string& record_key);
  void take_in(Source& source);
  void produce(std::uint32_t seed, const Acknowledged& acknowledged);
  Result<void> write_file(std::uint64_t number) const;
  Result<void> write_line(std::uint64_t number) const;
  bool publish_group(MqttSocket& client, const Acknowledged& acknowledged, bool resends);
  bool publish_group(NatsSocket& client, const Acknowledged& acknowledged);
  void deliver_and_maintain(std::uint32_t seed);
};

Box::Box(const std::string& directory, Outside& outside, std::function<void(const std::string&)> wrong)
    : parts_(std::make_unique<Parts>(directory, outside, std::move(wrong))) {}
Box::~Box() = default;

Result<void> Box::Parts::open() {
  if (!bring_up_loopback()) return Error{ErrorKind::io, "there is no loopback interface"};
  ::mkdir(drop_dir.c_str(), 0700);
  ::mkdir(card_dir.c_str(), 0700);
  ::mkdir((state_dir + "/joined").c_str(), 0700);
  ::mkdir(log_options.directory.c_str(), 0700);
  auto log_files = open_posix_file_system(log_options.directory);
  auto state_files = open_posix_file_system(state_dir);
  auto spool_files = open_posix_file_system(directory);
  auto drop_files = open_posix_file_system(drop_dir);
  auto card_files = open_posix_file_system(card_dir);
  if (!state_files || !spool_files || !drop_files || !log_files || !card_files)
    return Error{ErrorKind::io, "a directory cannot be opened"};
  HOLDFAST_TRY((*state_files)->sync_directory(""));
  fs = std::move(*spool_files);
  drop = std::move(*drop_files);
  logs = std::move(*log_files);
  card = std::move(*card_files);
  SpoolOptions options;
  options.site = kSite;
  options.journal_bytes = std::size_t{1} << 20;
  options.linger = milliseconds(200);
  options.limits.min_free_bytes = 8U << 20;
  options.limits.max_bytes = kSpoolBytes;
  auto opened = Spool::open(*fs, system_clock(), options, key);
  if (!opened) return opened.error();
  spool = std::move(*opened);
  const auto target = spool->target_number("hub");
  if (!target) return target.error();
  hub = *target;
  const auto number = spool->route_number(std::vector<RouteTarget>{{hub, true}});
  if (!number) return number.error();
  route = *number;
  spool->set_configured_routes({route});
  spool->set_active_targets({hub});
  return {};
}

bool Box::open() {
  const auto opened = parts_->open();
  if (!opened) parts_->wrong("open: " + opened.error().text);
  return opened.ok();
}

void Box::check(std::uint32_t /*seed*/, bool /*everything*/) {
  Parts& parts = *parts_;
  while (parts.spool->status().reconciling) {
    if (parts.failed("after the start", parts.spool->maintain())) return;
  }
  std::vector<bool> found(kOutsideBytes, false);
  parts.find_in_spool(found);
  parts.find_in_directory(found);
  parts.find_joined(found);
  parts.check_lines(found);
  parts.check_kept(found);
  for (std::uint64_t number = 1; number <= parts.outside.acknowledged(); ++number) {
    if (is_line(number) || is_kept(number) || found[number] || parts.outside.has(Upstream::hub, number)) continue;
    const char* message = is_for_nats(number) ? "acknowledged NATS message" : "acknowledged MQTT message";
    return parts.wrong(fmt::format("{} {} is lost", is_file(number) ? "file" : message, number));
  }
  const auto audit = parts.spool->audit();
  if (!audit || !audit->balanced() || audit->lost + audit->quarantined > 0)
    parts.wrong("the account does not balance, or has lost or quarantined records");
}

bool Box::Parts::deliver_piece(const DueRecord& piece) {
  const std::string failure = joining_hub.deliver(piece);
  if (!failure.empty()) wrong(failure);
  return failure.empty();
}

// It also delivers the pieces, so that each file whose closing piece is in the spool gets joined.
void Box::Parts::find_in_spool(std::vector<bool>& found) {
  for (DueCursor cursor;;) {
    const auto due = spool->due(hub, Drain::fifo, cursor, 256, 4U << 20);
    if (!due) return wrong("due: " + due.error().text);
    if (due->empty()) return;
    for (const DueRecord& record : *due) {
      if (is_piece(record.envelope)) {
        if (!deliver_piece(record)) return;
        continue;
      }
      const std::uint64_t number = number_of_payload(as_text(record.envelope.payload));
      if (number == 0) wrong(fmt::format("sequence {} is not a message that was sent", record.sequence));
      found[number] = true;
      check_key(number, record.key);
    }
  }
}

// With the claims, but without a file that its producer had not finished.
void Box::Parts::find_in_directory(std::vector<bool>& found) {
  for (const auto& entry : std::filesystem::recursive_directory_iterator(drop_dir)) {
    if (!entry.is_regular_file() || entry.path().extension() == ".tmp") continue;
    std::ostringstream content;
    content << std::ifstream(entry.path(), std::ios::binary).rdbuf();
    found[number_of_payload(content.str())] = true;
    ++files_found;
  }
}

void Box::Parts::find_joined(std::vector<bool>& found) {
  for (const std::string& content : joining_hub.joined_files()) {
    const std::uint64_t number = number_of_payload(content);
    if (number == 0) wrong("a joined file is not a message that was sent");
    found[number] = true;
    ++files_joined;
  }
}

void Box::Parts::check_lines(const std::vector<bool>& found) {
  std::uint64_t unstored = 0, gap = 0;
  lines_stored = 0;
  for (std::uint64_t number = 1; number <= outside.acknowledged(); ++number) {
    if (!is_line(number)) continue;
    if (index_in_log(number) == 0) gap = 0;
    const bool is_stored = found[number] || outside.has(Upstream::hub, number);
    if (is_stored && gap != 0) return wrong(fmt::format("line {} was skipped", gap));
    if (!is_stored) gap = number;
    ++(is_stored ? lines_stored : unstored);
  }
  // The count is unknown if the power cut has taken a line that was read.
  const auto unread = count_unread_lines(log_options, {});
  if (!unread) return wrong("the logs: " + unread.error().text);
  if (unread->count.value_or(unstored) < unstored) wrong("a position is beyond a line that is not stored");
}

void Box::Parts::check_kept(const std::vector<bool>& found) {
  KeptList list(state_dir, "card");
  if (const auto loaded = unless_missing(list.load()); !loaded) return wrong("the kept files: " + loaded.error().text);
  kept_stored = list.size();
  for (std::uint64_t number = 1; number <= outside.acknowledged(); ++number) {
    if (!is_kept(number)) continue;
    const std::string name = fmt::format("{}.jpg", number);
    if (!card->inspect(name)) return wrong(fmt::format("kept file {} is gone", number));
    if (list.latest_of(name) != nullptr && !found[number] && !outside.has(Upstream::hub, number))
      return wrong(fmt::format("kept file {} is remembered, and not stored", number));
  }
}

// The two settlement marks, which this workload does not use otherwise, keep one bit of the key of a line or a kept
// file. So a second key is found for half of those that get one.
void Box::Parts::check_key(std::uint64_t number, const std::string& record_key) {
  if (!is_line(number) && !is_kept(number)) return;
  const Upstream mark = sha256(as_bytes(record_key))[0] % 2 == 0 ? Upstream::hub : Upstream::shore;
  if (!outside.settled(mark, number)) outside.settle(mark, std::array{number});
  if (outside.settled(Upstream::hub, number) && outside.settled(Upstream::shore, number))
    wrong(fmt::format("message {} has two keys", number));
}

void Box::work(std::uint32_t seed, Nanoseconds time, const std::function<void(std::uint64_t)>& acknowledged) {
  Parts& parts = *parts_;
  MqttListenerOptions listener_options{.name = "devices", .state_dir = parts.state_dir};
  listener_options.server.listen.port = kPort;
  NatsListenerOptions nats_options{.name = "producers", .stream = "T", .state_dir = parts.state_dir};
  nats_options.server.listen.port = kNatsPort;
  const std::unique_ptr<Source> nats = make_nats_listener(nats_options);
  DirectoryOptions drop_options;
  drop_options.name = "camera";
  drop_options.directory = parts.drop_dir;
  drop_options.subject = "files.camera";
  drop_options.site = kSite;
  drop_options.state_dir = parts.state_dir;
  drop_options.ready = Ready::renamed;
  drop_options.pieces_above = kLargeMessageBytes;
  drop_options.piece_bytes = kSmallPieceBytes;
  drop_options.spool_max_bytes = kSpoolBytes;
  drop_options.spool_max_records = SpoolLimits().max_records;
  const Router router({{{">"}, parts.route}});
  SpoolGate gate;
  gate.open({parts.spool.get(), &router,
             std::make_shared<const IntakeRules>(IntakeRules{std::string(kSite), {Strategy::request}})});
  const std::unique_ptr<Source> listener = make_mqtt_listener(listener_options, gate);
  DirectorySource drop(drop_options, gate);
  DirectoryOptions card_options = drop_options;
  card_options.name = "card";
  card_options.directory = parts.card_dir;
  card_options.keeps_files = true;
  DirectorySource card(card_options, gate);
  FollowSource logs(parts.log_options);

  std::vector<std::jthread> threads;
  threads.emplace_back([&] { parts.take_in(*listener); });
  threads.emplace_back([&] { parts.take_in(*nats); });
  threads.emplace_back([&] { parts.take_in(drop); });
  threads.emplace_back([&] { parts.take_in(card); });
  threads.emplace_back([&] { parts.take_in(logs); });
  threads.emplace_back([&] { parts.produce(seed, acknowledged); });
  threads.emplace_back([&] { parts.deliver_and_maintain(seed + 1); });
  parts.ends_within(time);
  {
    const std::lock_guard lock(parts.mutex);
    parts.end = true;
  }
  parts.ended.notify_all();
  listener->interrupt();
  nats->interrupt();
  drop.interrupt();
  card.interrupt();
  logs.interrupt();
}

void Box::Parts::take_in(Source& source) {
  const Router router({{{">"}, route}});
  DeadLetters dead_letters(nullptr, "");
  Progress progress;
  Intake intake(source, *spool, router, dead_letters, {std::string(kSite), {Strategy::request}}, progress);
  for (;;) {
    const auto round = intake.step(Progress::now(), milliseconds(50));
    if (failed("the intake", round)) return;
    if (ends_within(milliseconds(round && *round == IntakeRound::took ? 0 : 5))) return;
  }
}

void Box::Parts::produce(std::uint32_t seed, const Acknowledged& acknowledged) {
  std::mt19937 dice(seed);
  std::optional<MqttSocket> client;
  std::optional<NatsSocket> nats;
  while (!outside.full() && !ends_within(milliseconds(dice() % 4))) {
    const std::uint64_t number = outside.acknowledged() + 1;
    if (is_file(number)) {
      if (const auto written = is_line(number) ? write_line(number) : write_file(number); !written)
        return wrong("a file: " + written.error().text);
      outside.acknowledge(number);
      acknowledged(number);
      continue;
    }
    if (is_for_nats(number)) {
      if (!nats) nats.emplace(kNatsPort).log_in();
      if (!publish_group(*nats, acknowledged)) nats.reset();
      continue;
    }
    const bool resends = !client;
    if (!client) {
      const MqttConnack reply = client.emplace(kPort).log_in(
          {.clean_start = false, .client_id = "pump", .session_expiry_seconds = kMqttSessionNeverExpires});
      if (reply.reason == MqttReason::success && !reply.session_present && number > kFilesInGroup)
        return wrong("the MQTT session is lost");
    }
    if (!publish_group(*client, acknowledged, resends)) client.reset();
  }
}

Result<void> Box::Parts::write_file(std::uint64_t number) const {
  FileSystem& place = is_kept(number) ? *card : *drop;
  HOLDFAST_TRY(unless_missing(place.remove("next.tmp")));
  auto file = place.open("next.tmp", OpenMode::create_new);
  if (!file) return file.error();
  HOLDFAST_TRY((*file)->write_at(0, as_bytes(payload_of(number))));
  HOLDFAST_TRY((*file)->sync());
  HOLDFAST_TRY(place.rename("next.tmp", fmt::format("{}.jpg", number), Rename::replace));
  return place.sync_directory("");
}

// At a fixed offset, so that a line which is written again after a power cut is in its log once.
Result<void> Box::Parts::write_line(std::uint64_t number) const {
  auto file = logs->open(fmt::format("{}.log", number / kGroup / kGroupsInLog), OpenMode::create);
  if (!file) return file.error();
  if (index_in_log(number) == 0) HOLDFAST_TRY(logs->sync_directory(""));
  HOLDFAST_TRY((*file)->write_at(index_in_log(number) * kLineBytes, as_bytes(payload_of(number) + '\n')));
  return (*file)->sync();
}

// Publishes the rest of the group at once. False if the connection has ended. The packet ids rise, so the listener
// acknowledges a resend without storing it, and its first copy must then have survived.
bool Box::Parts::publish_group(MqttSocket& client, const Acknowledged& acknowledged, bool resends) {
  const std::uint64_t first = outside.acknowledged() + 1;
  const auto packet_id = [](std::uint64_t number) { return static_cast<std::uint16_t>(1 + number % UINT16_MAX); };
  for (std::uint64_t number = first; !is_file(number); ++number)
    client.publish({.topic = "pump/7", .qos = 1, .packet_id = packet_id(number), .dup = resends}, payload_of(number));
  for (std::uint64_t number = first; !is_file(number); ++number) {
    if (client.read_ack() != packet_id(number)) return false;
    if (client.has_buffered_input()) continue;
    outside.acknowledge(number);
    acknowledged(number);
  }
  return true;
}

bool Box::Parts::publish_group(NatsSocket& client, const Acknowledged& acknowledged) {
  const std::uint64_t first = outside.acknowledged() + 1, last = first - first % kGroup + kGroup - 1;
  const auto inbox = [](std::uint64_t number) { return is_plain(number) ? "" : fmt::format("_INBOX.{}", number); };
  for (std::uint64_t number = first; number <= last; ++number)
    client.send(nats_publish("pump.7", inbox(number), payload_of(number)));
  for (std::uint64_t number = is_plain(first) ? last : first; number <= last; ++number) {
    const bool is_stored = is_plain(first) ? client.exchange("PING\r\n") == "PONG"
                                           : client.read().starts_with(inbox(number) + R"( {"stream")");
    if (!is_stored) return false;
    if (client.has_buffered_input()) continue;
    outside.acknowledge(number);
    acknowledged(number);
  }
  return true;
}

// The hub is often away, so that the spool holds the only copy.
void Box::Parts::deliver_and_maintain(std::uint32_t seed) {
  std::mt19937 dice(seed);
  DueCursor cursor;
  while (!ends_within(milliseconds(20)) && !failed("maintain", spool->maintain())) {
    if (dice() % 16 != 0) continue;
    const auto due = spool->due(hub, Drain::fifo, cursor, 1000, 4U << 20);
    if (failed("due", due)) return;
    std::vector<std::uint64_t> numbers;
    std::vector<Settlement> settlements;
    for (const DueRecord& record : due ? *due : std::vector<DueRecord>()) {
      settlements.push_back({record.sequence, Fate::delivered, Reason::none, {}});
      if (is_piece(record.envelope)) {
        if (!deliver_piece(record)) return;
        continue;
      }
      const std::uint64_t number = number_of_payload(as_text(record.envelope.payload));
      if (number == 0) return wrong(fmt::format("sequence {} is not a message that was sent", record.sequence));
      check_key(number, record.key);
      numbers.push_back(number);
    }
    outside.deliver(Upstream::hub, numbers);
    if (failed("settle", spool->settle(hub, settlements))) return;
  }
}

bool Box::close() {
  const auto closed = parts_->spool->close(system_clock().monotonic() + std::chrono::seconds(20));
  if (!closed) parts_->wrong("close: " + closed.error().text);
  parts_->spool.reset();
  return closed.ok();
}

std::string Box::summary() const {
  const SpoolStatus status = parts_->spool->status();
  return fmt::format(
      "boot {} acknowledged {} in the directory {} joined {} in custody {} delivered twice {} lines stored {} kept {}",
      status.boot, parts_->outside.acknowledged(), parts_->files_found, parts_->files_joined, status.in_custody,
      parts_->outside.repeats(), parts_->lines_stored, parts_->kept_stored);
}

}  // namespace holdfast
