// Any bytes, with a valid checksum, as a source's state file. What can be read is written back as the same bytes. The
// MQTT subscriber, the listener and a directory source start with any list or loss notice, and can read what they save
// after it.
#include "appliance/intake/state/source_state.h"

#include "appliance/intake/saved_times.h"
#include "appliance/intake/sources/directory/drop/claim_subjects.h"
#include "appliance/intake/sources/directory/files/unstored_claims.h"
#include "appliance/intake/sources/mqtt/listener/listener_sessions.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_session.h"
#include "appliance/intake/sources/nats/removal_watch.h"
#include "appliance/intake/state/source_ids.h"
#include "crypto/digest.h"
#include "spool/base/check.h"
#include "spool/fs/state_frame.h"
#include "tests/fuzz/fuzz_case.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

void start_subscriber(const SourceStateFile& file) {
  const SubscriberSession::Settings settings{"mqtt://broker.example:1883", "id", true, {"sensors/#"}};
  SubscriberSession session(file, settings);
  session.begin_connection(true);
  session.note_retained("sensors/a");
  for (const std::string& filter : session.removed_filters()) session.note_unsubscribed(filter);
  session.note_granted("sensors/#", false);
  CHECK(session.save().ok());
  const SubscriberSession next(file, settings);
  CHECK(next.load_error().empty() && next.has_subscribed() && next.removed_filters().empty());
  CHECK(next.client_id() == session.client_id() && next.discarded_by_last_stop() == 0);
}

void start_listener(const SourceStateFile& file) {
  const Nanoseconds now = std::chrono::hours(1);
  const std::string key(24, 'a');
  const MqttConnect request{.clean_start = false, .session_expiry_seconds = 60};
  ListenerSessions sessions(file, now);
  sessions.open(key, request, 1, now);
  sessions.save(now);
  ListenerSessions next(file, now);
  CHECK(next.open(key, request, 1, now).present && next.dropped_by_last_stop() == 0);
}

// `bytes` are both the list and the notice. Each file is empty if they are of the other kind.
void start_directory(const Bytes& bytes) {
  SimulatedFileSystem files, drop;
  files.plant(source_state_name("a"), bytes);
  files.plant(loss_notice_name("a"), bytes);
  UnstoredClaims claims(files, "a");
  SourceStatus before, after;
  claims.look_for_lost(drop);
  claims.report(before);
  claims.note_stored(".holdfast/id/lost");
  claims.add(".holdfast/id/lost");
  claims.note_vanished(".holdfast/id/lost");
  claims.save(Nanoseconds(0));
  UnstoredClaims(files, "a").report(after);
  CHECK(after.alerts.size() == 1 && after.alerts.front().code == "source_file_lost" && after.finds == 0);
}

// The lines of the input are a position, and the first is also the detail of a notice.
void start_nats(const std::vector<std::string>& lines) {
  SimulatedFileSystem files;
  LossNotice notice(files, "a");
  notice.add(lines.front());
  SourceStatus status;
  report_removed_messages(notice, status);
  CHECK(status.alerts.size() == 1);
  auto position = parse_read_position(lines);
  if (!position) return;
  CHECK(parse_read_position(read_position_entries(*position)).value().unread() == position->unread());
  StreamInfo stream;
  stream.first_sequence = 100;
  const ConsumerInfo consumer;
  for (const auto& [first, last] : position->look({stream, consumer, true}).gone) CHECK(first <= last && last < 100);
}

// The lines of the input are the entries of both lists.
void start_renamed(std::string_view text) {
  std::vector<std::string> entries(1);
  for (const char c : text) {
    if (c == '\n') entries.emplace_back();
    if (c != '\n') entries.back().push_back(c);
  }
  start_nats(entries);
  SimulatedFileSystem files;
  const SourceStateFile file(files, "a", "any");
  if (!file.save(entries)) return;
  const auto known = match_sources(load_known_sources(file), {{"a", {"k", "1"}}, {"b", {"k", "2"}}});
  CHECK(!known[0].id.empty() && known[0].id != known[1].id);
  ClaimSubjects subjects(file, "new", "old");
  subjects.note_recovered("a");
  subjects.begin_claim();
  CHECK(!subjects.of("a").empty() && subjects.of("b") == "new");
}

// The input is the body of a frame of saved times, and may be followed by itself as a torn end.
void start_times(ByteView body) {
  Bytes bytes = encode_state_frame("HFE1", body);
  if (body.size() % 2 == 0) bytes.insert(bytes.end(), body.begin(), body.end());
  SimulatedFileSystem files;
  files.plant("times", bytes);
  const auto run = [&](std::string_view payload) {
    DistinctTimes times;
    SavedTimes saved(files, "times", times.memory());
    const DistinctTimes::Place place = times.place({.payload = as_bytes(payload)});
    saved.save_before_commit();
    saved.close();
    return place;
  };
  const DistinctTimes::Place first = run("open");
  CHECK(run("open") == first);
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace holdfast;
  Bytes bytes;
  ByteWriter out(bytes);
  out.u32(crc32c(ByteView(data, size)));
  out.raw(ByteView(data, size));
  const std::string name = source_state_name("a");
  for (const bool is_subscriber : {true, false}) {
    SimulatedFileSystem files;
    files.plant(name, bytes);
    const SourceStateFile file(files, "a", is_subscriber ? kSubscriberStateKind : "mqtt listener");
    const auto entries = file.load();
    CHECK(entries.ok() || entries.error().kind == ErrorKind::corrupt);
    if (entries.ok() && !entries->empty()) CHECK(file.save(*entries).ok() && files.bytes(name) == bytes);
    (is_subscriber ? start_subscriber : start_listener)(file);
  }
  start_directory(bytes);
  start_times(ByteView(data, size));
  start_renamed(as_text(ByteView(data, size)));
  return 0;
}
