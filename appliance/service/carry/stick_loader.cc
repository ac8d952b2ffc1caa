#include "appliance/service/carry/stick_loader.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <thread>
#include <utility>

#include "appliance/service/carry/carry_service.h"
#include "appliance/service/carry/part_loader.h"
#include "crypto/text.h"
#include "forwarder/code.h"
#include "forwarder/former_site.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/uplink/target_link.h"

namespace holdfast {
namespace {

// A request to the control socket holds 64 KiB.
constexpr std::size_t kReceiptPartBytes = std::size_t{32} << 10, kDigestsPerRequest = 1000;
// Records that will fit the next stick. After so many, the search for smaller ones ends.
constexpr std::uint64_t kMostLeftForNextStick = 64;
// A source that has committed no piece for so long has filled its share of the spool.
constexpr auto kPiecesHaveStoppedAfter = std::chrono::seconds(5);
constexpr auto kPollPiecesEvery = std::chrono::milliseconds(200);

class StickLoader {
 public:
  StickLoader(Stick& stick, const AskDevice& ask, const LoadOptions& options, const CarryProgress& progress,
              CarryReport& report)
      : stick_(stick),
        ask_(ask),
        options_(options),
        progress_(progress),
        report_(report),
        parts_(stick, ask, options, progress, report) {}

  Result<void> run() {
    const Result<void> applied = apply_receipts();
    report_settlements();
    if (!applied) return applied.error();
    const auto states = tally_.counts();
    if (states.contains("delivered") || states.contains("pieces_missing") || states.contains("pieces_damaged"))
      await_pieces();
    const auto plan = ask_("carry begin", Json::Fields{{"target", options_.target}, {"prune", true}});
    if (!plan) return plan.error();
    HOLDFAST_TRY(remove_superseded_bundles());
    HOLDFAST_TRY(remove_superseded_parts());
    HOLDFAST_TRY(remove_used_receipts());
    HOLDFAST_TRY(remove_old_reports(*plan));
    for (const Json& target : (*plan)["targets"].list()) HOLDFAST_TRY(write_report(target));
    // What was written before a failure is still worth carrying.
    Result<void> wrote = write_bundles(*plan);
    HOLDFAST_TRY(close_file());
    if (wrote || wrote.error().kind == ErrorKind::full) {
      if (!wrote) report_.add(wrote.error());
      wrote = parts_.write(*plan, options_.max_bytes - bytes_);
    }
    if (!wrote) report_.add(wrote.error());
    HOLDFAST_TRY(stick_.sync());
    if (!verify()) return {};
    report_.set_safe_to_remove();
    return confirm();
  }

 private:
  Result<std::vector<std::string>> ask_states(const char* command, std::span<const ShortDigest> bundles) {
    std::vector<std::string> states;
    while (!bundles.empty()) {
      const auto some = bundles.first(std::min(bundles.size(), kDigestsPerRequest));
      const auto answer = ask_(command, Json::Fields{{"bundles", json_list(some, to_hex)}});
      if (!answer) return answer.error();
      for (const Json& state : (*answer)["states"].list()) states.push_back(state.text());
      bundles = bundles.subspan(some.size());
    }
    return states;
  }

  // Of the bundle after which the file is named.
  Result<std::string> state_of(const StickFile& file) {
    const auto bundle = parse_short_digest(file.bundle());
    if (!bundle) return std::string("unknown");
    const auto states = ask_states("carry lookup", {&*bundle, 1});
    if (!states) return states.error();
    return states->empty() ? "unknown" : states->front();
  }

  Result<void> apply_receipts() {
    const auto plan = ask_("carry begin", Json::Fields{{"target", options_.target}});
    if (!plan) return plan.error();
    for (const Json& device : (*plan)["devices"].list()) devices_.insert(device.text());
    auto files = stick_.files(kReceiptsSuffix);
    if (!files) return files.error();
    const auto answers = stick_.files(kAnswersSuffix);
    if (!answers) return answers.error();
    files->insert(files->end(), answers->begin(), answers->end());
    std::uint64_t total = 0, done = 0;
    for (const StickFile& file : *files) total += file.size;
    for (const StickFile& file : *files) {
      HOLDFAST_TRY(apply_file(file, [&](std::uint64_t end) { progress_("Applying receipts", done + end, total); }));
      done += file.size;
    }
    return {};
  }

  // The receipts have made space for the next pieces of a large file. Without them, every second trip would be empty.
  void await_pieces() {
    std::uint64_t first = 0, left = 0;
    for (auto changed_at = std::chrono::steady_clock::now();; std::this_thread::sleep_for(kPollPiecesEvery)) {
      const auto status = ask_("status", Json::Fields());
      if (!status || !(*status)["running"].flag()) return;
      const std::uint64_t at_source = (*status)["backlog"]["source_bytes"].count();
      const auto now = std::chrono::steady_clock::now();
      if (at_source < left) changed_at = now;
      if (at_source == 0 || now - changed_at >= kPiecesHaveStoppedAfter) return;
      left = at_source;
      first = std::max(first, left);
      progress_("Waiting for pieces", first - left, first);
    }
  }

  Result<void> apply_file(const StickFile& file, const std::function<void(std::uint64_t)>& reached) {
    const auto state = state_of(file);
    if (!state) return state.error();
    Result<void> failure;
    bool used_up = true, is_own = *state != "unknown", is_foreign = false;
    const auto scan = stick_.scan(file, [&](const MessageHeader& header, ByteView message, std::uint64_t end) {
      if (header.kind != MessageKind::receipt && header.kind != MessageKind::part_answer) return MessageCheck::damaged;
      const bool for_this_device = devices_.contains(to_hex(header.device));
      (for_this_device ? is_own : is_foreign) = true;
      const auto answer = for_this_device ? send_receipt(message) : Json(Json::Fields{{"refusal", "receipt_foreign"}});
      if (!answer) failure = answer.error();
      if (!answer) return MessageCheck::stop;
      reached(end);
      used_up = used_up && (*answer)["refusal"].is_null();
      return note_receipt(*answer);
    });
    if (!scan) report_.add(scan.error());
    if (!scan || !failure) return failure;
    // A damaged file is of no more use once the records that it was written for had gone before this load.
    if ((used_up && scan->is_whole()) || *state == "finished") {
      used_receipts_.push_back(file);
    } else if (is_own || !is_foreign) {
      report_.add_scan(file.name, *scan, "receipt_forged", "receipt_truncated");
    }
    return {};
  }

  Result<Json> send_receipt(ByteView message) {
    if (message.size() > kMaxCarriedReceiptBytes) return Json(Json::Fields{{"refusal", "receipt_forged"}});
    const std::string id = to_hex(short_digest(message));
    for (std::size_t offset = 0;; offset += kReceiptPartBytes) {
      const ByteView part = message.subspan(offset, std::min(kReceiptPartBytes, message.size() - offset));
      const bool more = offset + part.size() < message.size();
      auto answer =
          ask_("carry receipt",
               Json::Fields{{"id", id}, {"offset", std::uint64_t{offset}}, {"more", more}, {"data", to_base64(part)}});
      if (!answer || !more) return answer;
    }
  }

  MessageCheck note_receipt(const Json& answer) {
    const std::string& refusal = answer["refusal"].text();
    const auto note = [&](CarrySeverity severity, const char* text) {
      report_.add(severity, refusal, text, 1, "receipt");
    };
    if (refusal == "receipt_forged") return MessageCheck::damaged;
    if (refusal == "receipt_foreign") {
      note(CarrySeverity::note, "for another device or key, which is normal on a shared stick; left on the stick");
      return MessageCheck::unchecked;
    }
    if (refusal == "receipt_stale") {
      note(CarrySeverity::note, "for a bundle that this device has no list of; left on the stick");
    } else if (!refusal.empty()) {
      note(CarrySeverity::failure, "cannot be read; upgrade holdfast on this device");
    } else if (answer["finished"].flag()) {
      report_.add(CarrySeverity::note, "receipt_stale", "for records that are no longer queued", 1, "receipt");
    } else {
      note_settlements(answer);
    }
    return MessageCheck::authentic;
  }

  void note_settlements(const Json& answer) {
    report_.count("receipts");
    report_.add(CarrySeverity::failure, "duplicate_unexpected",
                "discarded at the hub as already received, but never sent before, so data may be lost; check whether "
                "another device uses the same site name or message ids",
                answer["discarded"].count(), "record");
    std::string refusal = kSiteRefused;
    if (const std::string& former = answer["former_site"].text();
        !former.empty() && !answer["sequences"][kSiteRefused].is_null()) {
      refusal += ' ' + former;
      refused_sites_[former] = answer["site"].text();
    }
    for (const auto& [state, sequences] : answer["sequences"].fields()) {
      for (const Json& sequence : sequences.list())
        tally_.note(answer["target"].text(), sequence.count(), state == kSiteRefused ? refusal : state);
    }
  }

  void report_settlements() {
    const std::map<std::string, std::uint64_t> counts = tally_.counts();
    for (const auto& [state, records] : counts) {
      if (state == "delivered") {
        report_.count("delivered_records", records);
      } else if (state == "rejected") {
        report_.count("rejected_records", records);
        report_.add(CarrySeverity::note, state, "rejected at the hub; see `holdfast quarantine list`", records,
                    "record");
      } else if (state == "unmatched") {
        report_.add(CarrySeverity::note, "record_unmatched",
                    "no longer queued, or not the same as when loaded; the receipt changed nothing for them", records,
                    "record");
      } else {
        report_.count("returned_records", records);
        const std::string code = state.substr(0, state.find(' '));
        // If the configured site is refused too, a former one is not the cause.
        const auto former = refused_sites_.find(state.substr(std::min(state.size(), code.size() + 1)));
        const std::string why = former == refused_sites_.end() || counts.contains(kSiteRefused)
                                    ? std::string(code_text(code))
                                    : former_site_refusal(former->second, former->first);
        report_.add(CarrySeverity::note, code, "not accepted at the hub: " + why, records, "record");
      }
    }
  }

  // The hub leaves a file that is damaged or was not accepted completely, and a stick that was pulled early has one
  // that was never confirmed. If no intact bundle in it awaits a receipt, its pending records are loaded again anyway.
  Result<void> remove_superseded_bundles() {
    const auto files = stick_.files(kBundlesSuffix);
    if (!files) return files.error();
    for (const StickFile& file : *files) {
      const auto state = state_of(file);
      if (!state) return state.error();
      if (*state == "unknown" || *state == "carried") continue;
      std::vector<ShortDigest> bundles;
      const auto scan = stick_.scan(file, [&](const MessageHeader&, ByteView message, std::uint64_t end) {
        bundles.push_back(short_digest(message));
        progress_("Checking old bundles", end, file.size);
        return MessageCheck::unchecked;
      });
      const auto states = ask_states("carry lookup", bundles);
      if (!states) return states.error();
      if (scan && std::ranges::count(*states, "carried") == 0) HOLDFAST_TRY(stick_.remove_if_unchanged(file));
    }
    return {};
  }

  Result<void> remove_superseded_parts() {
    const auto files = stick_.files(kPartsSuffix);
    if (!files) return files.error();
    for (const StickFile& file : *files) {
      const auto state = state_of(file);
      if (!state) return state.error();
      if (*state == "carried") {
        parts_.add_old_file(file);
      } else if (*state != "unknown") {
        HOLDFAST_TRY(stick_.remove_if_unchanged(file));
      }
    }
    return {};
  }

  // A load for all targets also removes those for former keys of the gateway.
  Result<void> remove_old_reports(const Json& plan) {
    for (const std::string_view suffix : {kReportSuffix, kClaimSuffix}) {
      const auto files = stick_.files(suffix);
      if (!files) return files.error();
      for (const StickFile& file : *files) {
        const auto is_replaced = [&](const Json& target) {
          return options_.target.empty() ? file.bundle() == target["device"].text()
                                         : file.name == report_name(target, suffix);
        };
        if (std::ranges::any_of(plan["targets"].list(), is_replaced)) HOLDFAST_TRY(stick_.remove(file.name));
      }
    }
    return {};
  }

  static std::string report_name(const Json& target, std::string_view suffix) {
    return fmt::format("{}-{}{}", target["device"].text(), target["gateway"].text(), suffix);
  }

  // With the claim, because a device cannot tell whether the hub knows it. A full stick goes without them.
  Result<void> write_report(const Json& target) {
    if (stick_.space_for_bundles() == 0U) return {};
    const auto answer = ask_("carry report", Json::Fields{{"target", target["name"]}});
    if (!answer) return answer.error();
    for (const std::string_view suffix : {kReportSuffix, kClaimSuffix}) {
      auto file = stick_.replace(report_name(target, suffix),
                                 from_base64((*answer)[suffix.substr(1)].text()).value_or(Bytes()));
      if (!file) return file.error().kind == ErrorKind::full ? Result<void>() : file.error();
      std::erase_if(reports_, [&](const StickWriter& replaced) { return replaced.name() == file->name(); });
      reports_.push_back(*std::move(file));
    }
    return {};
  }

  // While their bundles are on the stick, receipts show the hub that it has unloaded those before.
  Result<void> remove_used_receipts() {
    const auto files = stick_.files(kBundlesSuffix);
    if (!files) return files.error();
    std::set<std::string> kept;
    for (const StickFile& file : *files) kept.insert(file.bundle());
    for (const StickFile& file : used_receipts_) {
      if (!kept.contains(file.bundle())) HOLDFAST_TRY(stick_.remove_if_unchanged(file));
    }
    return {};
  }

  // The hub may refuse the records of a former site, so they must not take the space of others. Its urgent records are
  // an exception (D2), until a receipt shows that they are refused.
  Result<void> write_bundles(const Json& plan) {
    capacity_ = space_left();
    HOLDFAST_TRY(write_site(plan, "", kUrgentPriority));
    for (const std::string& site : other_sites_) {
      if (!refused_sites_.contains(site)) HOLDFAST_TRY(write_site(plan, site, kUrgentPriority));
    }
    HOLDFAST_TRY(write_site(plan, "", kPriorities));
    std::vector<std::string> sites(other_sites_.begin(), other_sites_.end());
    std::ranges::stable_sort(sites, {}, [this](const std::string& site) { return refused_sites_.contains(site); });
    for (const std::string& site : sites) HOLDFAST_TRY(write_site(plan, site, kPriorities));
    return left_for_next_stick_ > 0 ? Result<void>(stick_full()) : Result<void>();
  }

  std::uint64_t space_left() const {
    const auto free = stick_.space_for_bundles();
    return std::min(options_.max_bytes - bytes_, free ? *free + parts_.old_bytes() : UINT64_MAX);
  }

  // Continues with the site's records down to the priority `lowest`. With several targets, the one whose next record
  // is the most urgent goes next.
  Result<void> write_site(const Json& plan, const std::string& former_site, Priority lowest) {
    const bool begun = requests_.contains(former_site);
    std::vector<Json>& requests = requests_[former_site];
    std::uint64_t total = 0;
    for (const Json& target : plan["targets"].list()) {
      total += target["waiting_records"].count();
      if (begun) continue;
      requests.emplace_back(Json::Fields{{"target", target["name"]},
                                         {"end", plan["end"]},
                                         {"began", plan["began"]},
                                         {"again", options_.again},
                                         {"former_site", former_site},
                                         {"health", true}});
    }
    while (!requests.empty()) {
      progress_("Loading", examined_, total);
      const auto request =
          std::ranges::min_element(requests, {}, [](const Json& one) { return one["priority"].count(); });
      if (std::as_const(*request)["priority"].count() > lowest) break;
      request->set("max_bytes", space_left());
      const auto answer = ask_("carry bundle", *request);
      if (!answer) return answer.error();
      const Json& bundle = *answer;
      if (former_site.empty()) {
        for (const Json& site : bundle["other_sites"].list()) other_sites_.insert(site.text());
      }
      // Each site has its own files, because the hub delivers a file that it has kept again in full.
      if (bundle["records"].count() > 0 && std::exchange(site_of_file_, former_site) != former_site)
        HOLDFAST_TRY(close_file());
      const auto is_written = write_bundle(bundle);
      if (!is_written) return is_written.error();
      if (!*is_written) continue;
      examined_ += bundle["records"].count() + bundle["already_carried"].count();
      HOLDFAST_TRY(take_bundle(std::as_const(*request)["target"].text(), bundle));
      request->set("priority", bundle["priority"]);
      request->set("after", bundle["after"]);
      if (bundle["records"].count() > 0) request->set("health", false);
      if (bundle["done"].flag()) requests.erase(request);
    }
    return {};
  }

  // A record that an empty stick would take waits for one, because every hub can read a bundle.
  void note_skipped(const std::string& target, const Json& record) {
    ++examined_;
    if (record["bytes"].count() <= capacity_ || options_.limited_by_spool || record["sequence"].is_null()) {
      ++left_for_next_stick_;
    } else {
      parts_.add_record(target, record);
    }
  }

  Error stick_full() const {
    return coded_error(ErrorKind::full, "stick_full",
                       options_.limited_by_spool
                           ? "the directory is on the spool's disk, where loading more would evict records; "
                             "load to another disk, or accept that by giving --max-size"
                           : "more records are queued than fit; load another stick with the rest");
  }

  // Some file systems do not report their free space, and then a failed write measures it. Returns false if the same
  // records should be asked for again, so that one that does not fit is split and keeps back no other.
  Result<bool> write_bundle(const Json& bundle) {
    const Bytes message = from_base64(bundle["data"].text()).value_or(Bytes());
    if (message.empty()) return true;
    const std::uint64_t size_before = file_ ? file_->size() : 0;
    const Result<void> wrote = write(message);
    if (wrote) {
      records_[short_digest(message)] = bundle["records"].count();
      return true;
    }
    if (wrote.error().kind != ErrorKind::full) return wrote.error();
    const bool lost_bundles = !file_ || file_->size() < size_before;
    if (lost_bundles || std::exchange(has_measured_, true)) return stick_full();
    // The file may be named after the failed bundle, and fusefat corrupts one that grows after it was shortened.
    HOLDFAST_TRY(close_file());
    capacity_ = bytes_ + space_left();
    return false;
  }

  Result<void> take_bundle(const std::string& target, const Json& bundle) {
    report_.count("already_carried_records", bundle["already_carried"].count());
    for (const Json& record : bundle["large"].list()) parts_.add_record(target, record);
    if (const std::string& cause = bundle["withheld_because"].text();
        !cause.empty() && !std::exchange(has_withheld_, true))
      report_.add(CarrySeverity::failure, "time_unknown", "some records stay on the device: " + cause);
    for (const Json& record : bundle["skipped"].list()) note_skipped(target, record);
    const bool full = bundle["full"].flag() || left_for_next_stick_ > kMostLeftForNextStick;
    return full ? Result<void>(stick_full()) : Result<void>();
  }

  Result<void> write(ByteView message) {
    HOLDFAST_TRY(parts_.make_space(message.size()));
    if (file_ && file_->size() + message.size() > options_.max_file_bytes) HOLDFAST_TRY(close_file());
    if (!file_) {
      auto created = stick_.create(to_hex(short_digest(message)) + std::string(kBundlesSuffix));
      if (!created) return created.error();
      file_ = std::make_unique<StickWriter>(*std::move(created));
    }
    HOLDFAST_TRY(stick_.append_leaving_space(*file_, message));
    bytes_ += message.size();
    return {};
  }

  Result<void> close_file() {
    const std::unique_ptr<StickWriter> file = std::move(file_);
    if (!file) return {};
    HOLDFAST_TRY(file->finish());
    if (file->size() == 0) return stick_.remove(file->name());
    written_.push_back(std::move(*file));
    return {};
  }

  // Only after the last write, because a counterfeit stick stores later data over earlier data.
  bool verify() {
    std::vector<const StickWriter*> files;
    files.reserve(reports_.size() + written_.size() + parts_.written().size());
    for (const StickWriter& file : reports_) files.push_back(&file);
    for (const StickWriter& file : written_) files.push_back(&file);
    for (const PartLoader::Written& parts : parts_.written()) files.push_back(&parts.file);
    std::uint64_t total = 0, done = 0;
    for (const StickWriter* file : files) total += file->size();
    const auto intact = [&](const StickWriter* file) {
      return stick_.reads_back(*file, [&](std::uint64_t bytes) { progress_("Verifying", done += bytes, total); });
    };
    if (std::ranges::all_of(files, intact)) return true;
    report_.add(CarrySeverity::failure, "stick_unreliable",
                "the stick did not keep what was written, so no record counts as carried; use another stick");
    return false;
  }

  Result<void> confirm() {
    std::vector<ShortDigest> bundles;
    for (const StickWriter& file : written_) {
      report_.count("loaded_bytes", file.size());
      for (const StickWriter::Message& message : file.messages()) {
        bundles.push_back(message.digest);
        report_.count("loaded_bundles");
        report_.count("loaded_records", records_[message.digest]);
      }
    }
    for (const PartLoader::Written& parts : parts_.written()) {
      bundles.push_back(parts.file.messages().front().digest);
      report_.count("loaded_bytes", parts.file.size());
      report_.count("loaded_part_bytes", parts.content_bytes);
      report_.count("loaded_records", parts.completes ? 1 : 0);
    }
    HOLDFAST_TRY(ask_states("carry confirm", bundles));
    return {};
  }

  Stick& stick_;
  const AskDevice& ask_;
  const LoadOptions& options_;
  const CarryProgress& progress_;
  CarryReport& report_;
  PartLoader parts_;
  ReceiptTally tally_;
  std::set<std::string> devices_;  // this device's key ids, in hexadecimal
  std::unique_ptr<StickWriter> file_;
  std::vector<StickWriter> written_, reports_;
  std::map<ShortDigest, std::uint64_t> records_;  // by bundle
  std::uint64_t bytes_ = 0, examined_ = 0;
  std::uint64_t capacity_ = 0;                         // the space before the first bundle
  std::uint64_t left_for_next_stick_ = 0;              // skipped records within the capacity
  std::map<std::string, std::vector<Json>> requests_;  // by former site: the next one for each unfinished target
  bool has_measured_ = false, has_withheld_ = false;   // a write has found the stick full
  std::string site_of_file_;
  std::vector<StickFile> used_receipts_;
  std::set<std::string> other_sites_;
  std::map<std::string, std::string> refused_sites_;  // the configured site, by each former one that receipts refuse
};

}  // namespace

void ReceiptTally::note(const std::string& target, std::uint64_t sequence, const std::string& state) {
  const auto index = static_cast<std::uint16_t>(std::ranges::find(states_, state) - states_.begin());
  if (index == states_.size()) states_.push_back(state);
  std::uint16_t& known =
      records_[target][sequence / kBlockRecords].at(static_cast<std::size_t>(sequence % kBlockRecords));
  if (known == kDelivered || known == kRejected) return;
  if (index != kUnmatched || known == kUnseen) known = index;
}

std::map<std::string, std::uint64_t> ReceiptTally::counts() const {
  std::map<std::string, std::uint64_t> counts;
  for (const auto& [target, blocks] : records_) {
    for (const auto& [number, block] : blocks) {
      for (const std::uint16_t index : block) {
        if (index != kUnseen) ++counts[states_[index]];
      }
    }
  }
  return counts;
}

CarryReport load_stick(const std::string& directory, const AskDevice& ask, const LoadOptions& options,
                       const CarryProgress& progress) {
  CarryReport report({"receipts", "delivered_records", "rejected_records", "returned_records", "loaded_records",
                      "loaded_bundles", "loaded_bytes", "loaded_part_bytes", "already_carried_records"});
  auto stick = Stick::open(directory);
  const Result<void> loaded = stick ? StickLoader(*stick, ask, options, progress, report).run() : stick.error();
  if (!loaded) report.add(loaded.error());
  return report;
}

}  // namespace holdfast
