#include "appliance/service/carry/carry_service.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <set>
#include <tuple>
#include <utility>

#include "appliance/service/carry/stick_times.h"
#include "appliance/service/status/device_report.h"
#include "crypto/text.h"
#include "forwarder/bundle/bundle.h"
#include "forwarder/bundle/claim_files.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/delivery/unexpected_duplicate.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/former_site.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/uplink/target_link.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr Sequence kPastAllSequences = Sequence{1} << 62;
constexpr std::size_t kRecordsPerRead = 512;
constexpr std::uint64_t kMostSkippedPerCall = 65536;  // so that the caller can show progress
constexpr std::uint64_t kLeastSpaceToFill = 4096;     // for less, the backlog is not searched for smaller records
constexpr std::size_t kLookupsTogether = 64;
// The lists may name each pending record so many times, and some more for a backlog that has shrunk.
constexpr std::uint64_t kListsPerRecord = 4, kSpareListedRecords = 65536;
constexpr Nanoseconds kPruneEvery = std::chrono::hours(1), kRenewAlertsEvery = std::chrono::seconds(2);
constexpr Nanoseconds kPartFileAbandonedAfter = std::chrono::minutes(5);  // its load was interrupted

std::map<std::string, Nanoseconds> resend_times(const Config& config) {
  std::map<std::string, Nanoseconds> times;
  for (const TargetConfig& target : config.targets) {
    if (const auto& settings = target.traits().gateway) times[target.name] = settings->resend_after;
  }
  return times;
}

Result<std::vector<ShortDigest>> digests_in(const Json& arguments) {
  std::vector<ShortDigest> digests;
  for (const Json& text : arguments["bundles"].list()) {
    const auto digest = parse_short_digest(text.text());
    if (!digest) return Error{ErrorKind::invalid, "each entry of `bundles` must be 32 hexadecimal digits"};
    digests.push_back(*digest);
  }
  return digests;
}

const char* list_state_text(ListState state) {
  if (state == ListState::carried) return "carried";
  if (state == ListState::listed) return "listed";
  return state == ListState::finished ? "finished" : "unknown";
}

Json position_json(const DueRecord& record, std::size_t bytes) {
  return Json::Fields{{"id", record.id().short_hex()},
                      {"bytes", std::uint64_t{bytes}},
                      {"priority", std::uint64_t{record.priority}},
                      {"sequence", record.sequence}};
}

Bytes seal_records(const Channel& channel, const BundleOrigin& origin, std::span<const DueRecord> records,
                   bool compress) {
  std::vector<Delivery> deliveries;
  deliveries.reserve(records.size());
  for (const DueRecord& record : records) deliveries.push_back({&record, {}});
  return seal_bundle(channel, origin, deliveries, compress);
}

}  // namespace

class CarryService::TargetRecords : public CarriedRecords {
 public:
  TargetRecords(CarryService& service, std::string target) : service_(service), target_(std::move(target)) {}

  std::uint64_t receipts() const override { return service_.receipts_; }
  bool may_have_loaded(Sequence sequence) const override { return sequence <= service_.highest_loaded_; }
  bool is_carried(const DueRecord& record) override { return service_.is_marked(target_, record); }
  std::uint64_t releases() override { return service_.lists_.releases() + service_.parts_.lists().releases(); }

 private:
  CarryService& service_;
  const std::string target_;
};

// The records for one bundle, and the last record that was examined.
struct CarryService::Selection {
  std::vector<DueRecord> records;
  Priority priority = 0;
  Sequence after = 0;
  std::uint64_t already_carried = 0, of_other_sites = 0, withheld = 0;
  std::string withheld_because{};
  std::set<std::string> other_sites{};
  bool done = false;
  Json::List large{};                       // the records that exceed any bundle; the next call may repeat some
  std::vector<std::uint64_t> carried_at{};  // already_carried at each record

  // Takes the position back, so that the next call begins after the first `count` records.
  void end_after(std::size_t count) {
    if (count == records.size()) return;
    priority = records[count - 1].priority;
    after = records[count - 1].sequence;
    already_carried = carried_at[count - 1];
    done = false;
  }
};

struct CarryService::Matches {
  std::vector<bool> matching;             // for each listed record
  std::string site{};                     // under which they were accepted
  std::vector<std::size_t> file_ends{};   // the places of the matching records that end a large file
  std::vector<bool> has_exclusive_key{};  // for each listed record
};

CarryService::CarryService(const Config& config, const std::vector<TargetNumber>& numbers,
                           const std::vector<std::shared_ptr<SentRecords>>& sent, Spool& spool, FileSystem& state_files,
                           const Clock& clock, const SecretKey& spool_key, LossStore* losses,
                           std::shared_ptr<Timekeeper> times, ReportMemo* reports)
    : site_(config.appliance.site),
      uplinks_(config.uplinks),
      sources_(config.sources),
      present_times_(config.sources, config.appliance.site),
      gateways_([&] {
        std::vector<Gateway> gateways;
        for (std::size_t place = 0; place < config.targets.size(); ++place) {
          if (config.targets[place].traits().gateway)
            gateways.push_back({config.targets[place], numbers[place], sent.at(place)});
        }
        return gateways;
      }()),
      spool_(spool),
      clock_(clock),
      losses_(losses),
      reports_(reports),
      times_(std::move(times)),
      namer_(spool_key.derive("holdfast/1 carry")),
      run_(spool.status().boot),
      lists_(state_files, clock, run_, resend_times(config)),
      parts_(state_files, clock, run_, resend_times(config),
             [this](const std::string& target, Sequence sequence, const TransferId& transfer) {
               const auto open = transfers_of(target);
               return open ? open->arrived(sequence, transfer) : ByteRanges();
             }),
      pruned_at_(clock.monotonic()),
      maintained_at_(pruned_at_) {}

Result<Json> CarryService::run(const Premises& premises, CarryStep step, const Json& arguments) {
  const std::lock_guard lock(command_mutex_);
  if (step == CarryStep::list) return list_loads();
  // Until a lost index is rebuilt, a load would omit records, and a receipt would not find its own.
  if ((step == CarryStep::begin || step == CarryStep::receipt) && spool_.status().rebuilding)
    HOLDFAST_TRY(unless_full(spool_.update_index(Spool::FileScan::after_rebuild)));
  if (step == CarryStep::begin) return begin(arguments);
  if (step == CarryStep::receipt) return receive_receipt(arguments);
  if (step == CarryStep::bundle) return next_bundle(premises, arguments);
  if (step == CarryStep::parts) return run_parts_step(arguments);
  if (step == CarryStep::report) return make_report(premises, arguments);
  const auto bundles = digests_in(arguments);
  if (!bundles) return bundles.error();
  if (step == CarryStep::confirm) {
    HOLDFAST_TRY(lists_.mark(*bundles));
    HOLDFAST_TRY(parts_.lists().mark(*bundles));
    renew_alerts();
  }
  const auto state_text = [this](const ShortDigest& bundle) { return list_state_text(state_of(bundle)); };
  return Json(Json::Fields{{"states", json_list(*bundles, state_text)}});
}

std::shared_ptr<CarriedRecords> CarryService::records_of(const std::string& target) {
  return find_gateway(target) ? std::make_shared<TargetRecords>(*this, target) : nullptr;
}

// Reads in order of priority, from just after this record. The spool never rewinds it.
DueCursor CarryService::cursor_after(Priority priority, Sequence sequence) {
  DueCursor cursor;
  cursor.generation = std::numeric_limits<std::uint64_t>::max();
  std::fill_n(cursor.after.begin(), priority, kPastAllSequences);
  cursor.after.at(priority) = sequence;
  return cursor;
}

// The key files are read for each command, so that a replaced key needs no reload.
Result<Channel> CarryService::channel_to(const TargetConfig& target) {
  const BundleSettings& settings = *target.traits().gateway;
  const auto own = read_key_pair_file(settings.key_file);
  if (!own) return with_kind(ErrorKind::invalid, own.error());
  const auto gateway = read_public_key_file(settings.gateway_key);
  if (!gateway) return with_kind(ErrorKind::invalid, gateway.error());
  return Channel(ChannelSide::device, *own, *gateway);
}

Json CarryService::refused_receipt(Refusal refusal) {
  return Json::Fields{{"refusal", refusal_code(refusal).code}};
}

BundleLoad CarryService::load_of(const Gateway& gateway, const Channel& channel, const Json& arguments) const {
  return {gateway.config.name,   static_cast<std::int64_t>(arguments["began"].count()),
          clock_.wall().trusted, run_,
          channel.device(),      channel.gateway()};
}

ListState CarryService::state_of(const ShortDigest& bundle) {
  const ListState state = lists_.state_of(bundle);
  return state != ListState::unknown ? state : parts_.state_of(bundle);
}

Result<const CarryService::Gateway*> CarryService::find_gateway(const std::string& name) const {
  std::string names;
  for (const Gateway& gateway : gateways_) {
    if (gateway.config.name == name) return &gateway;
    names += (names.empty() ? "" : ", ") + gateway.config.name;
  }
  return Error{ErrorKind::invalid, "no target of type gateway has this name; choose from: " + names};
}

std::uint64_t CarryService::waiting_for(const Gateway& gateway) const {
  for (const TargetStatus& target : spool_.status().targets) {
    if (target.number == gateway.number) return target.waiting_records;
  }
  return 0;
}

ContentDigest CarryService::digest_of(const DueRecord& record) const {
  // Encoding copies the payload. For a record that no bundle can carry, the digest of its parts stands in.
  if (record.envelope.payload.size() > kMaxBundleBytes)
    return namer_.content_digest(record.id(), "parts", transfer_id({}, SplitRecord({}, record).offer()));
  Bytes body;
  encode_body(record.key, record.envelope, body);
  return namer_.content_digest(record.id(), "", body);
}

std::string CarryService::site_of(const DueRecord& record) const {
  return accepting_site({&record, {}}, site_);
}

bool CarryService::is_marked(const std::string& target, const DueRecord& record) {
  const auto digest = [&] { return digest_of(record); };
  return lists_.is_marked(target, record.sequence, digest) || parts_.is_carried(target, record.sequence, digest);
}

// Unless `thorough`, it recognizes only a list that is older than every pending record.
bool CarryService::is_gone(const ListSummary& list, bool thorough, OldestPending& oldest) {
  const auto gateway = find_gateway(list.load.target);
  if (!gateway) return true;
  const TargetNumber target = (*gateway)->number;
  if (!oldest.contains(target)) {
    const auto due = spool_.oldest_due(target);
    if (!due) return false;
    oldest[target] = due->value_or(kPastAllSequences);
  }
  if (oldest[target] > list.last) return true;
  if (!thorough) return false;
  const auto content = (list.parts ? parts_.lists() : lists_).read(list.bundle);
  if (!content) return true;
  std::vector<Sequence> sequences;
  for (const ListedRecord& record : content->records) {
    sequences.push_back(record.sequence);
    if (sequences.size() < kLookupsTogether && &record != &content->records.back()) continue;
    const auto gone = spool_.no_longer_due(target, sequences);
    if (!gone || gone->size() < sequences.size()) return false;
    sequences.clear();
  }
  return true;
}

void CarryService::prune_lists(bool thorough, std::uint64_t most_records) {
  OldestPending oldest;
  for (CarriedLists* lists : {&lists_, &parts_.lists()})
    lists->prune([&](const ListSummary& list) { return is_gone(list, thorough, oldest); }, most_records);
}

void CarryService::maintain() {
  if (clock_.monotonic() - maintained_at_ < kRenewAlertsEvery) return;
  maintained_at_ = clock_.monotonic();
  if (const std::unique_lock lock(command_mutex_, std::try_to_lock); lock) {
    if (maintained_at_ - part_file_used_at_ > kPartFileAbandonedAfter) part_file_.reset();
    renew_alerts();
  }
  for (const Gateway& gateway : gateways_) end_transfers(gateway);
  if (clock_.monotonic() - pruned_at_ < kPruneEvery) return;
  pruned_at_ = clock_.monotonic();
  prune_lists(false, UINT64_MAX);
}

Result<Json> CarryService::begin(const Json& arguments) {
  const std::string& only = arguments["target"].text();
  if (!only.empty()) HOLDFAST_TRY(find_gateway(only));
  // The reports of this load must reflect its receipts, which are removed from the stick next.
  if (receipts_ > 0) {
    Result<void> updated = spool_.update_index(Spool::FileScan::after_rebuild);
    if (updated) updated = spool_.sync_settlements();
    if (!updated && updated.error().kind == ErrorKind::io) return updated.error();
  }
  files_left_behind_.clear();
  Json::List targets, devices;
  std::uint64_t most_listed = kSpareListedRecords;
  for (const Gateway& gateway : gateways_) {
    const std::uint64_t waiting = waiting_for(gateway);
    most_listed += kListsPerRecord * waiting;
    if (!only.empty() && gateway.config.name != only) continue;
    const auto channel = channel_to(gateway.config);
    if (!channel) return channel.error();
    // Receipts under other keys cannot be opened here, so it is of no use to wait for them.
    for (CarriedLists* lists : {&lists_, &parts_.lists()}) {
      for (const ListSummary& list : lists->summaries()) {
        const bool same_keys = list.load.device == channel->device() && list.load.gateway == channel->gateway();
        if (list.load.target == gateway.config.name && !same_keys) HOLDFAST_TRY(lists->unmark(list.bundle));
      }
    }
    devices.emplace_back(to_hex(channel->device()));
    targets.emplace_back(Json::Fields{{"name", gateway.config.name},
                                      {"waiting_records", waiting},
                                      {"device", to_hex(channel->device())},
                                      {"gateway", to_hex(channel->gateway())}});
  }
  if (arguments["prune"].flag()) prune_lists(true, most_listed);
  renew_alerts();
  return Json(Json::Fields{{"targets", std::move(targets)},
                           {"devices", std::move(devices)},
                           {"end", spool_.next_sequence()},
                           {"began", static_cast<std::uint64_t>(clock_.wall().since_1970.count())}});
}

// At the hub, it could only fail (D11).
bool CarryService::closes_file_left_behind(const DueRecord& record) const {
  const auto piece = files_left_behind_.empty() ? std::nullopt : parse_piece(record.envelope);
  return piece && piece->kind != PieceKind::data && files_left_behind_.contains(piece->file.id);
}

Result<bool> CarryService::withhold(const Gateway& gateway, DueRecord& record, Selection& chosen) {
  // The record stays as the spool has it, because a receipt is compared with that.
  const ReadingFacts facts = record.envelope.reading;
  std::vector<Header> headers = record.envelope.headers;
  std::optional<Bytes> payload;
  const std::optional<Outcome> refusal = present_times_.apply(record, &payload);
  if (payload) record.envelope.payload = *std::move(payload);
  record.envelope.reading = facts;
  record.envelope.headers = std::move(headers);
  if (!refusal) return false;
  chosen.priority = record.priority;
  chosen.after = record.sequence;
  ++chosen.withheld;
  chosen.withheld_because = refusal->kind == OutcomeKind::rejected ? refusal->words : refusal->detail;
  if (refusal->kind != OutcomeKind::rejected) {
    const std::lock_guard lock(alerts_mutex_);
    if (withheld_.try_emplace(gateway.config.name, refusal->detail).second) alerts_.reset();
    return true;
  }
  const Settlement rejection{record.sequence, Fate::rejected, refusal->reason, refusal->words};
  HOLDFAST_TRY(spool_.settle(gateway.number, {&rejection, 1}));
  ++receipts_;
  return true;
}

Result<CarryService::Selection> CarryService::select(const Gateway& gateway, const Json& arguments) {
  if (arguments["priority"].count() >= kPriorities || arguments["after"].count() > kPastAllSequences)
    return Error{ErrorKind::invalid, "`priority` and `after` must come from the previous response"};
  Selection chosen{{}, static_cast<Priority>(arguments["priority"].count()), arguments["after"].count()};
  const Sequence end = arguments["end"].count();
  const bool again = arguments["again"].flag();
  const std::string& wanted = arguments["former_site"].text().empty() ? site_ : arguments["former_site"].text();
  const bool urgent_only = chosen.priority <= kUrgentPriority;
  DueCursor cursor = cursor_after(chosen.priority, chosen.after);
  for (std::size_t bytes = 0; chosen.already_carried + chosen.of_other_sites + chosen.withheld < kMostSkippedPerCall;) {
    const auto before = cursor.after;
    auto due = spool_.due(gateway.number, Drain::priority, cursor, kRecordsPerRead, kCarriedBundleBytes);
    if (!due) return due.error();
    // Records that cannot be opened are passed over, so only a cursor that stands still shows the end.
    chosen.done = due->empty() && cursor.after == before;
    if (chosen.done) break;
    for (DueRecord& record : *due) {
      // The caller loads the urgent records of every site before any other (D2).
      if (urgent_only && !is_urgent(record)) {
        chosen.priority = kUrgentPriority + 1;
        chosen.after = 0;
        return chosen;
      }
      // A record that arrived during the load must not take the position back to a more urgent priority.
      if (record.sequence >= end) {
        cursor.after.at(record.priority) = kPastAllSequences;
        continue;
      }
      if (record.refill != 0) continue;  // a gateway takes copies only over a link
      if (closes_file_left_behind(record)) continue;
      if (std::string site = site_of(record); site != wanted) {
        chosen.priority = record.priority;
        chosen.after = record.sequence;
        ++chosen.of_other_sites;
        chosen.other_sites.insert(std::move(site));
        continue;
      }
      const auto is_withheld = withhold(gateway, record, chosen);
      if (!is_withheld) return is_withheld.error();
      if (*is_withheld) continue;
      const std::size_t size = bundled_size(record);
      const bool too_large = size > kMaxBundledRecordBytes;
      const bool carried = !too_large && !again && is_marked(gateway.config.name, record);
      const bool full = bytes + size > kCarriedBundleBytes || chosen.records.size() == kCarriedBundleRecords;
      if (!too_large && !carried && !chosen.records.empty() && full) return chosen;
      chosen.priority = record.priority;
      chosen.after = record.sequence;
      chosen.already_carried += carried ? 1U : 0U;
      if (too_large) chosen.large.push_back(position_json(record, size));
      if (too_large || carried) continue;
      bytes += size;
      chosen.records.push_back(std::move(record));
      chosen.carried_at.push_back(chosen.already_carried);
    }
  }
  return chosen;
}

Result<Json> CarryService::next_bundle(const Premises& premises, const Json& arguments) {
  const auto gateway = find_gateway(arguments["target"].text());
  if (!gateway) return gateway.error();
  const TargetConfig& target = (*gateway)->config;
  const auto channel = channel_to(target);
  if (!channel) return channel.error();
  (void)lists_.releases();
  (void)parts_.lists().releases();
  auto chosen = select(**gateway, arguments);
  if (!chosen) return chosen.error();
  BundleOrigin origin{site_, chosen->records.empty() ? site_ : site_of(chosen->records.front()), {}, true};
  if (arguments["health"].flag()) origin.health = stick_report(premises, target);
  StickTimes times(times_.get(), (*gateway)->number);
  std::map<Sequence, ContentDigest> digests;  // of the records as the spool has them
  for (DueRecord& record : chosen->records) {
    digests[record.sequence] = digest_of(record);
    HOLDFAST_TRY(times.stamp(record));
    (void)present_times_.apply(record);  // select() has left out those that it refuses
  }
  std::span<const DueRecord> records = chosen->records;
  const std::uint64_t max_bytes = arguments["max_bytes"].count();
  Bytes message;
  bool full = false;   // the caller stops, because the position is past records that were left out
  Json::List skipped;  // a record that does not fit must not keep smaller ones off the stick (D1)
  while (!records.empty()) {
    message = seal_records(*channel, origin, records, target.traits().gateway->compress);
    if (message.size() <= max_bytes && !closes_file_left_behind(records.front())) break;
    if (records.size() > 1) {
      records = records.first(records.size() / 2);
      continue;
    }
    full = max_bytes < kLeastSpaceToFill;
    if (full) break;
    if (const auto piece = parse_piece(records.front().envelope)) files_left_behind_.insert(piece->file.id);
    skipped.push_back(position_json(records.front(), message.size()));
    records = std::span(chosen->records).subspan(skipped.size(), skipped.size() < chosen->records.size() ? 1 : 0);
  }
  if (!full) chosen->end_after(skipped.size() + records.size());
  Json answer = Json::Fields{{"priority", std::uint64_t{chosen->priority}},
                             {"after", chosen->after},
                             {"already_carried", chosen->already_carried},
                             {"large", std::move(chosen->large)},
                             {"other_sites", json_list(chosen->other_sites)},
                             {"skipped", std::move(skipped)},
                             {"withheld_because", chosen->withheld_because},
                             {"full", full},
                             {"done", chosen->done}};
  if (full || records.empty()) return answer;
  BundleList list{load_of(**gateway, *channel, arguments), {}};
  std::vector<Mark> marks;
  marks.reserve(records.size());
  for (const DueRecord& record : records) {
    marks.push_back({record.sequence, record.priority});
    list.records.push_back({record.priority, record.sequence, record.id(), digests.at(record.sequence)});
    highest_loaded_ = std::max(highest_loaded_.load(), record.sequence);
  }
  HOLDFAST_TRY(lists_.add(short_digest(message), list));
  if (losses_ != nullptr && origin.health) losses_->note_carried(short_digest(message), *origin.health);
  (*gateway)->sent->add(marks, SentRecords::Reserve::none);
  for (const Mark& mark : marks) times.note_loaded(mark.sequence);
  answer.set("records", std::uint64_t{records.size()});
  answer.set("data", to_base64(message));
  return answer;
}

DeviceHealth CarryService::stick_report(const Premises& premises, const TargetConfig& target) const {
  if (reports_ != nullptr) reports_->sync_counts(clock_.monotonic());
  const HubScope scope = reports_ != nullptr ? reports_->scope_of(target.name) : HubScope();
  DeviceHealth report = report_for_hub(premises.spool, premises.status(), target, uplinks_, ReportPath::stick, scope);
  if (reports_ != nullptr) reports_->complete(target.name, report);
  return report;
}

Result<Json> CarryService::make_report(const Premises& premises, const Json& arguments) {
  const auto gateway = find_gateway(arguments["target"].text());
  if (!gateway) return gateway.error();
  const TargetConfig& target = (*gateway)->config;
  const BundleSettings& settings = *target.traits().gateway;
  const auto channel = channel_to(target);
  if (!channel) return channel.error();
  const auto claim = claim_of_device(settings.key_file, settings.gateway_key, site_);
  if (!claim) return with_kind(ErrorKind::invalid, claim.error());
  const DeviceHealth report = stick_report(premises, target);
  // Each load has one such report.
  if (reports_ != nullptr) reports_->note_reported(target.name, report);
  const BundleOrigin origin{site_, site_, report};
  return Json(Json::Fields{{"report", to_base64(seal_records(*channel, origin, {}, settings.compress))},
                           {"claim", to_base64(*claim)}});
}

// A receipt can be larger than a request may be.
Result<Json> CarryService::receive_receipt(const Json& arguments) {
  const auto part = from_base64(arguments["data"].text());
  if (!part) return Error{ErrorKind::invalid, "`data` must be base64"};
  if (arguments["offset"].count() == 0) {
    upload_id_ = arguments["id"].text();
    upload_.clear();
  }
  if (upload_id_ != arguments["id"].text() || upload_.size() != arguments["offset"].count())
    return Error{ErrorKind::unavailable, "another load or a reload interrupted this one; run it again"};
  if (upload_.size() + part->size() > kMaxCarriedReceiptBytes) return refused_receipt(Refusal::receipt_malformed);
  ByteWriter(upload_).raw(*part);
  if (arguments["more"].flag()) return Json(Json::Fields());
  return apply_receipt(std::exchange(upload_, {}));
}

Result<Json> CarryService::apply_receipt(ByteView message) {
  const auto parsed = read_message_header(message);
  const auto* header = std::get_if<MessageHeader>(&parsed);
  const bool is_answer = header != nullptr && header->kind == MessageKind::part_answer;
  Refusal refusal = Refusal::receipt_foreign;
  for (const Gateway& gateway : gateways_) {
    const auto channel = channel_to(gateway.config);
    if (!channel) continue;  // `carry begin` has reported that, if the load is for this target
    const auto as_receipt = open_receipt(*channel, message);
    const auto as_answer = open_part_answer(*channel, message);
    const auto* receipt = std::get_if<Receipt>(&as_receipt);
    const auto* answer = std::get_if<PartAnswer>(&as_answer);
    if (receipt == nullptr && answer == nullptr) {
      const Refusal why = is_answer ? std::get<Refusal>(as_answer) : std::get<Refusal>(as_receipt);
      if (why != Refusal::receipt_foreign) refusal = why;
      continue;
    }
    const ShortDigest& request = receipt != nullptr ? receipt->bundle : answer->request;
    if (state_of(request) == ListState::finished) return Json(Json::Fields{{"finished", true}});
    auto list = lists_.read(request);
    if (!list) list = parts_.lists().read(request);
    refusal = Refusal::receipt_stale;
    if (!list || list->load.target != gateway.config.name) continue;
    if (answer != nullptr) return apply_answer(gateway, *list, *answer);
    if (!list->parts) return apply_to_bundle(gateway, *list, *receipt);
    // To an offer, a receipt can only be a refusal.
    if (!receipt->refusal) return refused_receipt(Refusal::receipt_malformed);
    return apply_answer(gateway, *list,
                        {request, list->parts->transfer, {}, {}, hold_target(refusal_code(*receipt->refusal).code)});
  }
  return refused_receipt(refusal);
}

Result<Json> CarryService::apply_to_bundle(const Gateway& gateway, const BundleList& list, const Receipt& receipt) {
  std::vector<Outcome> outcomes = receipt.outcomes;
  if (receipt.refusal) outcomes.assign(list.records.size(), hold_target(refusal_code(*receipt.refusal).code));
  if (outcomes.size() != list.records.size()) return refused_receipt(Refusal::receipt_malformed);
  auto settled = settle(gateway, list, outcomes, lists_.state_of(receipt.bundle) == ListState::carried);
  if (!settled) return settled;
  if (losses_ != nullptr && !receipt.refusal) losses_->confirm_carried(gateway.config.name, receipt.bundle);
  HOLDFAST_TRY(lists_.unmark(receipt.bundle));
  return settled;
}

// Whether each record is still pending with the same id and content. A cloned or restored spool reuses sequences.
Result<CarryService::Matches> CarryService::still_matching(const Gateway& gateway,
                                                           std::span<const ListedRecord> records) {
  Matches matches{std::vector<bool>(records.size())};
  matches.has_exclusive_key.resize(records.size());
  for (std::size_t next = 0; next < records.size();) {
    const ListedRecord& first = records[next];
    DueCursor cursor = cursor_after(first.priority, first.sequence - 1);
    const auto before = cursor.after;
    const std::size_t wanted = std::min(kRecordsPerRead, records.size() - next);
    const auto due = spool_.due(gateway.number, Drain::priority, cursor, wanted, kCarriedBundleBytes);
    if (!due) return due.error();
    if (due->empty() && cursor.after == before) break;
    if (due->empty()) ++next;  // it is gone, or cannot be opened
    for (const DueRecord& record : *due) {
      const std::pair position(record.priority, record.sequence);
      for (; next < records.size() && std::pair(records[next].priority, records[next].sequence) <= position; ++next) {
        const ListedRecord& listed = records[next];
        matches.matching[next] =
            listed.sequence == record.sequence && listed.id == record.id() && listed.digest == digest_of(record);
        matches.has_exclusive_key[next] = has_exclusive_key(record);
        if (matches.matching[next] && matches.site.empty()) matches.site = site_of(record);
        if (matches.matching[next] && ends_large_file(record)) matches.file_ends.push_back(next);
      }
    }
  }
  return matches;
}

Result<Json> CarryService::settle(const Gateway& gateway, const BundleList& list, std::span<const Outcome> outcomes,
                                  bool is_first_receipt) {
  const auto matches = still_matching(gateway, list.records);
  if (!matches) return matches.error();
  if (reports_ != nullptr) reports_->note_receipt(gateway.config.name, outcomes, ReportMemo::Path::stick);
  std::vector<Mark> attempted;
  std::uint64_t discarded = 0;
  std::vector<Settlement> settlements;
  std::vector<ListedRecord> returned;
  std::map<std::string, Json::List> sequences;  // by state
  for (std::size_t place = 0; place < outcomes.size(); ++place) {
    const Sequence sequence = list.records[place].sequence;
    const Mark mark{sequence, list.records[place].priority};
    const bool is_reused = outcomes[place].kind == OutcomeKind::duplicate && !matches->has_exclusive_key[place] &&
                           gateway.sent->is_first(mark);  // D16
    const Outcome outcome = is_reused ? reused_key_rejection() : outcomes[place];
    if (!matches->matching[place]) {
      sequences["unmatched"].emplace_back(sequence);
    } else if (is_accepted(outcome)) {
      // The hub reports no duplicates when it unloads a file again.
      Fate fate = Fate::delivered;
      if (outcome.kind == OutcomeKind::duplicate)
        fate = gateway.sent->is_first(mark) ? Fate::duplicate_unexpected : Fate::duplicate;
      discarded += fate == Fate::duplicate_unexpected ? 1U : 0U;
      settlements.push_back({sequence, fate, Reason::none, {}});
      sequences["delivered"].emplace_back(sequence);
    } else if (outcome.kind == OutcomeKind::rejected) {
      settlements.push_back({sequence, Fate::rejected, outcome.reason, outcome.words});
      sequences["rejected"].emplace_back(sequence);
    } else {
      returned.push_back(list.records[place]);
      sequences[outcome.state].emplace_back(sequence);
      if (!is_refused_on_arrival(outcome.state)) {
        attempted.push_back(mark);  // an earlier receipt may have withdrawn it
      } else if (is_first_receipt) {
        gateway.sent->withdraw(mark);
      }
    }
  }
  gateway.sent->add(attempted, SentRecords::Reserve::none);
  Result<void> settled = spool_.settle(gateway.number, settlements);
  // P2. Only now, because this receipt may also confirm the file's data pieces.
  for (const std::size_t place : matches->file_ends) {
    const ListedRecord& closing = list.records[place];
    if (!settled || !gateway.config.required || !source_takes_over_join(sources_, spool_, closing.id, outcomes[place]))
      continue;
    settlements.push_back({closing.sequence, Fate::duplicate, Reason::none, {}});
    settled = spool_.settle(gateway.number, std::span(settlements).last(1));
  }
  ++receipts_;
  if (!settled) return settled.error();
  for (const Settlement& settlement : settlements) gateway.transfers->end(settlement.sequence);
  // After `--again`, an earlier copy would keep these records off the next stick.
  for (const ShortDigest& earlier : lists_.marked_before(list.load, returned)) HOLDFAST_TRY(lists_.unmark(earlier));
  Json::Fields states;
  for (auto& [state, some] : sequences) states.emplace_back(state, std::move(some));
  return Json(Json::Fields{{"changed", std::uint64_t{settlements.size()}},
                           {"target", gateway.config.name},
                           {"discarded", discarded},
                           {"site", site_},
                           {"former_site", matches->site == site_ ? "" : matches->site},
                           {"sequences", std::move(states)}});
}

Result<Json> CarryService::list_loads() {
  struct Load {
    std::uint64_t bundles = 0, records = 0, part_bytes = 0;
    std::optional<Nanoseconds> resend_in;
  };
  std::vector<ListSummary> lists = lists_.summaries();
  std::ranges::move(parts_.lists().summaries(), std::back_inserter(lists));
  OldestPending oldest;
  Json::List targets;
  for (const Gateway& gateway : gateways_) {
    std::map<std::int64_t, Load> by_time;
    for (const ListSummary& list : lists) {
      if (list.load.target != gateway.config.name || !list.carried || is_gone(list, false, oldest)) continue;
      Load& load = by_time[list.load.wall_ns];
      load.resend_in = std::max(load.resend_in, list.resend_in);
      load.records += list.records;
      if (list.parts) {
        load.part_bytes += total_size(list.parts->written);
      } else {
        ++load.bundles;
      }
    }
    Json::List loads;
    for (const auto& [wall_ns, load] : by_time) {
      Json& fields = loads.emplace_back(Json::Fields{{"loaded_at", wall_text(wall_ns)},
                                                     {"bundles", load.bundles},
                                                     {"records", load.records},
                                                     {"part_bytes", load.part_bytes},
                                                     {"overdue", !load.resend_in}});
      if (load.resend_in)
        fields.set("resend_in_s", std::int64_t{std::chrono::ceil<std::chrono::seconds>(*load.resend_in).count()});
    }
    targets.emplace_back(Json::Fields{
        {"name", gateway.config.name}, {"waiting_records", waiting_for(gateway)}, {"loads", std::move(loads)}});
  }
  return Json(Json::Fields{{"targets", std::move(targets)}});
}

}  // namespace holdfast
