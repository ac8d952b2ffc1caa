#include "appliance/service/carry/part_loader.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kLeastSpaceForParts = std::uint64_t{64} << 10;  // less is not worth a file
// Parts leave this share of the stick's space, up to a limit, to the small records of the next device.
constexpr std::uint64_t kShareForOtherDevices = 16, kMostForOtherDevices = std::uint64_t{64} << 20;

Bytes message_in(const Json& answer) {
  return from_base64(answer["data"].text()).value_or(Bytes());
}

}  // namespace

std::uint64_t PartLoader::old_bytes() const {
  std::uint64_t bytes = 0;
  for (const StickFile& file : old_files_) bytes += file.size;
  return bytes;
}

Result<void> PartLoader::make_space(std::uint64_t bytes) {
  for (; !old_files_.empty() && stick_.space_for_bundles().value_or(bytes) < bytes; old_files_.pop_back()) {
    HOLDFAST_TRY(ask_("carry parts", Json::Fields{{"step", "withdraw"}, {"file", old_files_.back().bundle()}}));
    HOLDFAST_TRY(stick_.remove(old_files_.back().name));
  }
  return {};
}

void PartLoader::add_record(const std::string& target, const Json& record) {
  records_[{record["priority"].count(), record["sequence"].count(), target}] = {target, record};
}

std::uint64_t PartLoader::space_left() const {
  const std::uint64_t free = stick_.space_for_bundles().value_or(UINT64_MAX);
  return std::min(bytes_left_, free - std::min(free, reserved_));
}

Result<void> PartLoader::write(const Json& plan, std::uint64_t max_bytes) {
  if (records_.empty()) return {};
  const auto files = stick_.files(kPartsSuffix);
  if (!files) return files.error();
  std::uint64_t shared = stick_.space_for_bundles().value_or(0);
  for (const StickFile& file : *files) shared += std::min(file.size, kMaxStickFileBytes);
  reserved_ = std::min(shared / kShareForOtherDevices, kMostForOtherDevices);
  bytes_left_ = max_bytes;
  Result<void> wrote = write_records(plan);
  report_.add(CarrySeverity::temporary, "stick_full",
              fmt::format("larger than this load could take, such as record {} with {}; {}",
                          first_unfinished_["id"].text(), bytes_text(first_unfinished_["bytes"].count()),
                          written_.empty() ? "use a stick with more free space, or a higher --max-size"
                                           : "some parts were loaded, and the next loads continue with the rest"),
              unfinished_, "record");
  return wrote;
}

// Records that the hub has not taken go last, or they would fill every stick (D1).
Result<void> PartLoader::write_records(const Json& plan) {
  std::vector<const Record*> held;
  for (const auto& [position, record] : records_) {
    const auto handled = write_record(plan, record, false);
    if (!handled) return handled.error();
    if (!*handled) held.push_back(&record);
  }
  for (const Record* record : held) HOLDFAST_TRY(write_record(plan, *record, true));
  return {};
}

void PartLoader::note_unfinished(const Record& record) {
  if (unfinished_++ == 0) first_unfinished_ = record.fields;
}

// Returns false if the record was passed over because it is held.
Result<bool> PartLoader::write_record(const Json& plan, const Record& record, bool even_if_held) {
  const bool has_space = space_left() >= kLeastSpaceForParts;
  // Once one record has found the stick full, the others are not read to learn the same.
  if (!has_space && unfinished_ > 0) {
    note_unfinished(record);
    return true;
  }
  const auto answer = ask_("carry parts", Json::Fields{{"step", "offer"},
                                                       {"target", record.target},
                                                       {"priority", record.fields["priority"]},
                                                       {"sequence", record.fields["sequence"]},
                                                       {"began", plan["began"]},
                                                       {"again", options_.again && has_space},
                                                       {"has_space", has_space},
                                                       {"even_if_held", even_if_held}});
  if (!answer) return answer.error();
  const std::string& state = (*answer)["state"].text();
  if (state == "carried") report_.count("already_carried_records");
  if (state == "no_space") note_unfinished(record);
  if (state == "quarantined")
    report_.add(CarrySeverity::failure, "record_too_large",
                "too large even for parts, and quarantined; see `holdfast quarantine list`", 1, "record");
  if (state != "offered") return state != "held";

  const Bytes offer = message_in(*answer);
  const std::string name = to_hex(short_digest(offer));
  auto file = stick_.create(name + std::string(kPartsSuffix));
  if (!file) return file.error();
  const Result<void> wrote = write_messages(*file, offer, record);
  HOLDFAST_TRY(file->finish());
  const std::uint64_t messages = file->messages().size();
  const auto ended =
      ask_("carry parts", Json::Fields{{"step", "end"}, {"file", name}, {"parts", messages > 0 ? messages - 1 : 0}});
  const bool completes = ended && messages > 0 && (*ended)["bytes_left"].count() == 0;
  if (ended && (completes || messages > 1)) {
    written_.push_back({*std::move(file), (*ended)["bytes"].count(), completes});
  } else {
    HOLDFAST_TRY(stick_.remove(file->name()));
  }
  if (!wrote && wrote.error().kind != ErrorKind::full) return wrote.error();
  if (!ended) return ended.error();
  if (!wrote) bytes_left_ = 0;
  if (!completes) note_unfinished(record);
  return true;
}

Result<void> PartLoader::write_messages(StickWriter& file, ByteView offer, const Record& record) {
  if (offer.size() > std::min(bytes_left_, stick_.space_for_bundles().value_or(UINT64_MAX))) return {};
  const std::string name = to_hex(short_digest(offer));
  const std::uint64_t total = std::max<std::uint64_t>(1, std::min(space_left(), record.fields["bytes"].count()));
  for (Bytes message(offer.begin(), offer.end()); !message.empty();) {
    HOLDFAST_TRY(stick_.append_leaving_space(file, message));
    bytes_left_ -= std::min<std::uint64_t>(bytes_left_, message.size());
    progress_("Loading parts", std::min(file.size(), total), total);
    const auto answer =
        ask_("carry parts", Json::Fields{{"step", "part"}, {"file", name}, {"max_bytes", space_left()}});
    if (!answer) return answer.error();
    message = message_in(*answer);
  }
  return {};
}

}  // namespace holdfast
