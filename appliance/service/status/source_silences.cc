#include "appliance/service/status/source_silences.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/service/status/status_text.h"
#include "crypto/text.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/state_file.h"
#include "spool/fs/state_frame.h"

namespace holdfast {
namespace {

// Until a run's first message, the silence is saved after this time, and then at doubling intervals. So a device that
// loses power after each short run still counts at least half of it.
constexpr Nanoseconds kFirstSilenceSave = std::chrono::seconds(30);
constexpr std::uint64_t kLongestSilenceMs = std::uint64_t{1} << 42;  // over a century, and fits into nanoseconds
constexpr std::string_view kHeardMagic = "HFH1";
constexpr std::size_t kMostHeardBytes = 256;
constexpr int kHeardStepsPerLimit = 16;
// While a machine starts, its instruments are not expected to send.
constexpr Nanoseconds kLongestBoot = std::chrono::minutes(10);

// How long the machine has run since the listener last took a message, as far as that can be proved. `stored` is the
// silence that an earlier run has saved.
Nanoseconds silence_of_listener(FileSystem& files, const std::string& name, const BootTime& now, Nanoseconds stored) {
  const Result<Bytes> bytes = read_file(files, name, kMostHeardBytes);
  const std::optional<ByteView> body = bytes ? decode_state_frame(kHeardMagic, *bytes) : std::nullopt;
  if (!body) return stored;
  ByteReader in(*body);
  const auto read_time = [&] {
    return Nanoseconds(std::clamp(static_cast<std::int64_t>(in.u64()), INT64_MIN / 2, INT64_MAX / 2));
  };
  const Nanoseconds start = read_time(), wall = read_time();
  const bool is_same_boot = as_text(in.prefixed()) == now.boot_id;
  if (!in.done()) return stored;
  if (is_same_boot) return std::max(stored, now.monotonic - start);
  Nanoseconds length = stored + now.monotonic - kLongestBoot;
  // The state may have moved to a machine that has been running for long.
  if (now.wall.trusted && wall > Nanoseconds(0)) length = std::min(length, now.wall.since_1970 - wall);
  return std::max(stored, length);
}

Nanoseconds load_silence(const SourceStateFile& file) {
  const auto entries = file.load();
  if (!entries || entries->empty()) return Nanoseconds(0);
  const std::uint64_t length = parse_decimal<std::uint64_t>(entries->front()).value_or(0);
  return std::chrono::milliseconds(std::min(length, kLongestSilenceMs));
}

// Empty unless holdfast itself was the main cause.
std::string downtime_text(Nanoseconds downtime, Nanoseconds length) {
  return downtime * 2 <= length ? ""
                                : "holdfast was not running for " + rounded_duration_text(downtime) +
                                      " of that time, so see its log, and ";
}

Alert ended_silence_alert(const std::string& source, Nanoseconds length, Nanoseconds downtime, Nanoseconds now) {
  Alert alert{"source_was_silent", source,
              fmt::format("it received no message in {} of running time, and now receives again",
                          rounded_duration_text(length)),
              downtime_text(downtime, length) + "check the targets for a gap"};
  alert.safety = "readings of that time may be missing";
  alert.tally = {static_cast<std::uint64_t>(now.count()) | 1, 1};
  return alert;
}

}  // namespace

bool is_listening(const ApplianceStatus& status, const SourceView& source) {
  return !status.spool.pressure.paused() && source.status.state == SourceState::flowing && !source.has_stopped &&
         !source.hung && !source.held_by_quarantine;
}

SourceSilences::SourceSilences(FileSystem& files, std::span<const SourceConfig> sources, const BootTime& now)
    : files_(files), now_(now) {
  for (const SourceConfig& source : sources) {
    const SourceStateFile file(files, source.id + "+silence", "silence");
    const Nanoseconds length = load_silence(file);
    const bool listens = !now.boot_id.empty() && source.listen;
    const std::string heard_file = source_state_name(source.id + "+heard");
    if (source.expect_every == Nanoseconds(0)) {
      // Messages are not noted now, so the silence would be outdated when the key returns.
      if (length > Nanoseconds(0)) (void)file.save({});
      if (listens && files.inspect(heard_file)) (void)files.remove(heard_file);
      continue;
    }
    silences_.push_back({source.name, source.expect_every, file, length, length, {}, {}, kFirstSilenceSave});
    if (!listens) continue;
    if (source.producers_retry) {
      if (files.inspect(heard_file)) (void)files.remove(heard_file);
      continue;
    }
    Silence& silence = silences_.back();
    silence.heard_file = heard_file;
    silence.length = silence_of_listener(files, heard_file, now, length);
    silence.downtime = silence.length - length;
    silence.listening_at = now.monotonic;
  }
}

bool SourceSilences::Silence::needs_saving() const {
  const bool alert_began = length >= limit && saved < limit;
  return alert_began || (unsaved_limit > Nanoseconds(0) && length - saved >= unsaved_limit);
}

// A failure is not repeated at once, because the disk may be full for long.
void SourceSilences::save(Silence& silence) {
  save_start(silence);  // first, or the next run would add the time since the boot again
  (void)silence.file.save({std::to_string(std::chrono::floor<std::chrono::milliseconds>(silence.length).count())});
  silence.saved = silence.length;
}

void SourceSilences::save_start(Silence& silence) {
  Nanoseconds start = now_.monotonic - silence.length;
  if (silence.heard_file.empty() || start <= silence.saved_start) return;
  // The step covers further messages. Short runs without any must not add it again and again.
  if (silence.saved_start || silence.last_received) start += silence.limit / kHeardStepsPerLimit;
  Bytes body;
  ByteWriter out(body);
  out.u64(static_cast<std::uint64_t>(start.count()));
  out.u64(now_.wall.trusted ? static_cast<std::uint64_t>((now_.wall.since_1970 - silence.length).count()) : 0);
  out.prefixed(as_bytes(now_.boot_id));
  const Bytes bytes = encode_state_frame(kHeardMagic, body);
  // An outdated file would turn the time in which messages arrived into a gap.
  if (!overwrite_file(files_, silence.heard_file, bytes, FileSync::none)) (void)files_.remove(silence.heard_file);
  silence.saved_start = start;
}

std::vector<Alert> SourceSilences::note(const ApplianceStatus& status, const std::function<void(const Alert&)>& store) {
  std::vector<Alert> ended;
  const std::lock_guard lock(mutex_);
  // Another thread may have brought a later status.
  const Nanoseconds now = now_.monotonic = std::max(now_.monotonic, status.monotonic);
  now_.wall = status.wall;
  for (Silence& silence : silences_) {
    const auto view =
        std::ranges::find(status.sources, silence.source, [](const SourceView& one) { return one.status.name; });
    const std::optional<Nanoseconds> before = std::exchange(silence.listening_at, std::nullopt);
    const bool runs = view != status.sources.end(), is_listener = !silence.heard_file.empty();
    if (!runs && !is_listener) continue;
    const Nanoseconds earlier = silence.length;
    // A listener that refuses a message reports that itself.
    if (!runs ||
        (is_listener ? !status.spool.pressure.paused() && !view->held_by_quarantine : is_listening(status, *view))) {
      silence.listening_at = now;
      silence.length += now - before.value_or(now);
    }
    const std::optional<Nanoseconds> received = runs ? view->last_received : std::nullopt;
    if (received && received > silence.last_received) {
      silence.last_received = received;
      // After a reload, the message may be from before the stored silence.
      silence.length = std::min(silence.length, std::max(now - *received, Nanoseconds(0)));
      if (earlier >= silence.limit && silence.length < silence.limit) {
        ended.push_back(ended_silence_alert(silence.source, earlier, silence.downtime, now));
        if (store) store(ended.back());
      }
      silence.unsaved_limit = silence.downtime = Nanoseconds(0);
      // Otherwise the next start would continue a silence that has ended.
      if (std::exchange(silence.saved, Nanoseconds(0)) > Nanoseconds(0)) (void)silence.file.save({});
    }
    save_start(silence);
    if (!silence.needs_saving()) continue;
    save(silence);
    silence.unsaved_limit *= 2;
  }
  return ended;
}

void SourceSilences::save() {
  const std::lock_guard lock(mutex_);
  for (Silence& silence : silences_) {
    if (silence.length != silence.saved) save(silence);
  }
}

std::vector<Alert> SourceSilences::alerts() const {
  std::vector<Alert> alerts;
  const std::lock_guard lock(mutex_);
  for (const Silence& silence : silences_) {
    if (silence.length < silence.limit) continue;
    alerts.push_back(
        {"source_silent", silence.source,
         fmt::format("source {} has received no message in {} of running time, and expect_every is {}", silence.source,
                     rounded_duration_text(silence.length), duration_text(silence.limit)),
         downtime_text(silence.downtime, silence.length) + "check the instrument or program that sends to it",
         Health::attention, true, kStoredAreSafe});
  }
  return alerts;
}

}  // namespace holdfast
