#include "appliance/service/control/record_queries.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

#include "appliance/intake/drop_directory.h"
#include "appliance/service/control/command_progress.h"
#include "appliance/service/control/refill_service.h"
#include "appliance/service/control/rejections.h"
#include "appliance/service/status/status_answer.h"
#include "forwarder/credentials/target_credentials.h"
#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/file_piece.h"
#include "forwarder/producer_request.h"
#include "forwarder/settings/quantity.h"
#include "spool/record/identity.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

constexpr std::size_t kUsuallyListed = 100;
// What one page decrypts only to show subjects. A page of large records would otherwise take minutes.
constexpr std::uint64_t kBytesReadForSubjects = std::uint64_t{64} << 20;

TargetNames names_of(const Spool& spool) {
  return [&spool](TargetNumber target) { return spool.target_name(target); };
}

std::size_t limit_of(const Json& arguments) {
  const std::uint64_t asked = arguments["limit"].count();
  return asked == 0 ? kUsuallyListed : static_cast<std::size_t>(std::min<std::uint64_t>(asked, kMaxPage));
}

// SQLite cannot hold a higher sequence.
Sequence after_of(const Json& arguments) {
  return std::min<Sequence>(arguments["after"].count(), std::numeric_limits<std::int64_t>::max());
}

Result<RecordFilter> optional_filter(const Json& arguments, const Spool& spool, SpoolArea place) {
  const Json& words = arguments["filter"];
  const bool none = words.is_null() || (words.is_list() && words.list().empty());
  return parse_filter(none ? Json(Json::List{"all"}) : words, spool, place);
}

Json row_answer(const RecordSummary& record, const Spool& spool) {
  return summary_answer(spool.with_true_time(record), names_of(spool));
}

Json row_answer(const QuarantinedRecord& record, const Spool& spool) {
  return quarantined_answer(spool.with_true_time(record), names_of(spool));
}

// `with_text`: the caller may decrypt records. If several targets have rejected it, each text follows its name.
void add_rejections(Json& row, const Premises& premises, const RecordSummary& record, bool with_text) {
  if (premises.rejections == nullptr) return;
  const std::vector<LastRejection> all = premises.rejections->of(record);
  std::string rejected_by, refused_by, said;
  for (const LastRejection& one : all) {
    const std::string target = premises.spool.target_name(one.target);
    std::string& by = one.is_refusal ? refused_by : rejected_by;
    by += fmt::format("{}{} ({})", by.empty() ? "" : ", ", target, one.error);
    if (one.target_said.empty()) continue;
    said += fmt::format("{}{}{}", said.empty() ? "" : "; ", all.size() > 1 ? target + ": " : "", one.target_said);
  }
  if (!rejected_by.empty()) row.set("rejected_by", rejected_by);
  if (!refused_by.empty()) row.set("refused_by", refused_by);
  if (with_text && !said.empty()) row.set("target_said", said);
}

// Prepares records for display. An earlier release has kept responses as they came.
class SecretHider {
 public:
  explicit SecretHider(const Premises& premises) : premises_(premises) {}

  // `record` is null if it was not read.
  void hide_in_response(Json& row, const OpenedRecord* record) {
    std::string text = row["target_said"].text();
    if (text.empty()) return;
    if (record != nullptr) mask_record_credentials(text, record->body.envelope);
    if (secrets_.empty()) std::ranges::transform(premises_.targets, std::back_inserter(secrets_), secrets_of_target);
    for (const auto& of_target : secrets_) {
      for (const std::string& secret : of_target) mask_secret(text, secret);
    }
    row.set("target_said", std::move(text));
  }

  Json answer_for(OpenedRecord record, PayloadForm form) {
    mask_record_credentials(record.words, record.body.envelope);
    remove_query_credentials(record.body.envelope);
    Json answer = opened_answer(record, names_of(premises_.spool), form);
    hide_in_response(answer, nullptr);
    return answer;
  }

 private:
  const Premises& premises_;
  std::vector<std::vector<std::string>> secrets_;  // of each target, read when they are first needed
};

// Release 0.7.0 put the query into the key as it came. An export must keep that key, but nothing else needs to show it.
void mask_query_in_key(RecordBody& body) {
  if (query_credentials(body.envelope).empty()) return;
  Envelope masked = body.envelope;
  replace_query_credentials(masked, "***");
  const std::string query = escape_component(producer_query(body.envelope));
  if (const std::size_t at = body.key.find(query); at != std::string::npos)
    body.key.replace(at, query.size(), escape_component(producer_query(masked)));
}

// The rows below a doubtful header may have wrong names, so the operator must find its file.
void add_file_and_line(Json& row, const Envelope& envelope) {
  const auto path = find_header(envelope, kPathHeader), line = find_header(envelope, kLineHeader);
  if (path && line) row.set("file", fmt::format("{}:{}", *path, *line));
}

const char* read_failure_text(ReadFailure failure) {
  switch (failure) {
    case ReadFailure::gone:
    case ReadFailure::missing:
      return "missing";
    case ReadFailure::unopenable:
      return "unopenable";
    case ReadFailure::undecodable:
      return "undecodable";
    case ReadFailure::damaged:
      break;
  }
  return "damaged";
}

bool has_wanted_body(const RecordFilter& filter, const OpenedRecord& record) {
  return filter.matches_body(record.body.envelope.subject, record.site);
}

struct ScannedPage {
  Sequence next = 0;
  std::uint64_t examined = 0;
};

// Calls `visit` for the records that match the filter, apart from its subject and site, until `full` returns true.
template <typename Record>
Result<ScannedPage> scan_records(const Result<std::vector<Record>>& records, std::size_t limit,
                                 const RecordFilter& filter, const auto& visit, const auto& full) {
  if (!records) return records.error();
  ScannedPage page;
  for (const Record& record : *records) {
    if (filter.through && record.sequence > *filter.through) return ScannedPage{0, page.examined};
    // Quarantined records can share a sequence, and the next page would skip the rest of them.
    if (record.sequence != page.next && full()) return page;
    page.next = record.sequence;
    ++page.examined;
    if (filter.may_match(record)) HOLDFAST_TRY(visit(record));
  }
  if (records->size() < limit) page.next = 0;
  return page;
}

Result<ScannedPage> scan_page(Spool& spool, SpoolArea place, Sequence after, std::size_t limit,
                              const RecordFilter& filter, const auto& visit, const auto& full) {
  if (place == SpoolArea::custody) return scan_records(spool.list(after, limit), limit, filter, visit, full);
  return scan_records(spool.list_quarantine(after, limit), limit, filter, visit, full);
}

bool wants_kept(const Json& arguments, SpoolArea place) {
  return place == SpoolArea::custody && arguments["kept"].flag();
}

Result<KeptSearchPage> kept_page(const Premises& premises, const RecordFilter& filter, Sequence after,
                                 std::size_t limit) {
  if (premises.refills == nullptr || !premises.spool.kept().enabled)
    return Error{ErrorKind::invalid,
                 "this spool keeps no delivered records; set keep_delivered in [spool] to keep future ones"};
  return premises.refills->find_kept(filter, after, limit, kExportPageBytes);
}

Json with_delivery(Json row, const KeptRecord& record) {
  row.set("in", "kept");
  row.set("delivered_by", record.delivered_by ? Json(wall_text(record.delivered_by->count())) : Json());
  return row;
}

Result<Json> kept_rows(const Premises& premises, const Json& arguments, const RecordFilter& filter, bool may_decrypt) {
  const std::size_t limit = limit_of(arguments);
  Json::List rows;
  Sequence next = after_of(arguments);
  do {
    const auto page = kept_page(premises, filter, next, limit - rows.size());
    if (!page) return page.error();
    for (const KeptRecord& record : page->records) {
      Json& row = rows.emplace_back(with_delivery(summary_answer(record.opened.summary, {}), record));
      if (premises.spool.serves_other_devices() || filter.site) row.set("site", record.opened.site);
      if (may_decrypt) row.set("subject", record.opened.body.envelope.subject);
    }
    next = page->next;
  } while (next != 0 && rows.size() < limit);
  if (rows.empty() && filter.names_one() && after_of(arguments) == 0)
    return Error{ErrorKind::not_found, "no kept record matches the filter"};
  if (after_of(arguments) == 0) HOLDFAST_TRY(check_found(filter, rows.size(), SpoolArea::custody));
  return Json(Json::Fields{{"records", std::move(rows)}, {"next", next}});
}

// No index has the ids of kept records, so this reads them all unless the id is long enough to be unique.
Result<Json> show_kept(const Premises& premises, const std::string& id, PayloadForm form) {
  const bool is_unique = id.size() >= RecordId().short_hex().size();
  RecordFilter filter;
  filter.id_prefix = id;
  std::optional<KeptRecord> found;
  Sequence next = 0;
  do {
    auto page = kept_page(premises, filter, next, is_unique ? 1 : kMaxPage);
    if (!page) return page.error();
    for (KeptRecord& record : page->records) {
      if (found && found->opened.summary.id != record.opened.summary.id)
        return Error{ErrorKind::invalid, fmt::format("several kept records start with {}; use a longer id", id)};
      found = std::move(record);
    }
    next = page->next;
  } while (next != 0 && !(found && is_unique));
  if (!found) return Error{ErrorKind::not_found, fmt::format("record {} not found among the kept records", id)};
  hide_query_credentials(found->opened.body);
  return with_delivery(opened_answer(found->opened, {}, form), *found);
}

// Without `may_decrypt`, no row shows a subject or a target's text. A hub still opens records to show their sites.
Result<Json> matching_rows(const Premises& premises, const Json& arguments, SpoolArea place, const RecordFilter& filter,
                           bool may_decrypt) {
  if (wants_kept(arguments, place)) return kept_rows(premises, arguments, filter, may_decrypt);
  const std::size_t limit = limit_of(arguments);
  Spool& spool = premises.spool;
  const bool shows_sites = spool.serves_other_devices() || filter.site;
  std::uint64_t bytes_for_subjects = may_decrypt || shows_sites ? kBytesReadForSubjects : 0;
  Json::List rows;
  SecretHider hider(premises);
  const auto add_row = [&]<typename Record>(const Record& record) -> Json& {
    Json& row = rows.emplace_back(row_answer(record, spool));
    if constexpr (std::is_same_v<Record, RecordSummary>) add_rejections(row, premises, record, may_decrypt);
    return row;
  };
  const auto add = [&](const auto& record) -> Result<void> {
    if (!filter.needs_body() && record.size >= bytes_for_subjects) {
      hider.hide_in_response(add_row(record), nullptr);
      return {};
    }
    if (!filter.needs_body()) bytes_for_subjects -= record.size;
    const auto read = spool.read(record);
    // Without such a filter, a record that cannot be read is still listed.
    if (!read && filter.needs_body()) return read.error();
    const OpenedRecord* opened = read ? std::get_if<OpenedRecord>(&*read) : nullptr;
    if (filter.needs_body() && (opened == nullptr || !has_wanted_body(filter, *opened))) return {};
    Json& row = add_row(record);
    if (opened != nullptr && opened->readable && shows_sites) row.set("site", opened->site);
    if (!may_decrypt) return {};
    if (opened != nullptr && opened->readable) row.set("subject", opened->body.envelope.subject);
    if (opened != nullptr && opened->reason == Reason::bad_row) add_file_and_line(row, opened->body.envelope);
    if (const auto piece = opened != nullptr ? parse_piece(opened->body.envelope) : std::nullopt)
      row.set("file", printable_path(piece->file.path));
    if (opened != nullptr && !opened->words.empty()) row.set("target_said", opened->words);
    hider.hide_in_response(row, opened);
    return {};
  };
  const auto full = [&] { return rows.size() >= limit; };
  CommandProgress progress(arguments);
  Sequence next = after_of(arguments);
  do {
    const auto page = scan_page(spool, place, next, filter.everything ? limit : kMaxPage, filter, add, full);
    if (!page) return page.error();
    progress.add(page->examined);
    next = page->next;
  } while (next != 0 && !full());
  if (after_of(arguments) == 0) HOLDFAST_TRY(check_found(filter, rows.size(), place));
  return Json(Json::Fields{{"records", std::move(rows)}, {"next", next}});
}

Result<OpenedRecord> show_in(Spool& spool, SpoolArea place, const std::string& id) {
  return place == SpoolArea::custody ? spool.show(id) : spool.show_quarantined(id);
}

std::string fate_text(std::optional<RecordFate> fate) {
  if (!fate)
    return "no record with this id is known. An id needs 16 digits, is remembered for `ledger_window`, and not at all "
           "under identity = \"stream_sequence\"";
  if (*fate == RecordFate::delivered) return "it was delivered";
  if (*fate == RecordFate::unknown) return "it was accepted, but it is no longer known whether it was delivered";
  if (*fate == RecordFate::queued || *fate == RecordFate::quarantined)
    return fmt::format("it has just been {}; run the command again", fate_name(*fate));
  return fmt::format("it {}{}, and was not delivered", *fate == RecordFate::expired ? "" : "was ", fate_name(*fate));
}

// Why the current identity rule finds no id in the payload; empty if that is not why the record is in quarantine.
std::string identity_explanation(const Premises& premises, const OpenedRecord& record) {
  if (!record.readable || record.reason < Reason::not_json || record.reason > Reason::field_repeated) return "";
  const IdentityRule* rule = identity_rule_for(premises, record.body.envelope);
  if (rule == nullptr || rule->strategy != Strategy::payload_field) return "";
  return explain_missing_field(rule->field, record.body.envelope.payload);
}

}  // namespace

void hide_query_credentials(RecordBody& body) {
  mask_query_in_key(body);
  remove_query_credentials(body.envelope);
}

Sequence through_of(const Json& arguments, const Spool& spool) {
  const Sequence given = arguments["through"].count();
  return given != 0 ? given : spool.status().next_sequence - 1;
}

Result<Json> list_records(const Premises& premises, const Json& arguments, SpoolArea place) {
  const auto filter = optional_filter(arguments, premises.spool, place);
  if (!filter) return filter.error();
  if (filter->needs_body())
    return Error{ErrorKind::invalid, "subject= and site= decrypt records; use the command `search`"};
  return matching_rows(premises, arguments, place, *filter, /*may_decrypt=*/false);
}

Result<Json> search_records(const Premises& premises, const Json& arguments, SpoolArea place) {
  const auto filter = optional_filter(arguments, premises.spool, place);
  if (!filter) return filter.error();
  return matching_rows(premises, arguments, place, *filter, /*may_decrypt=*/true);
}

Result<Json> show_record(const Premises& premises, const Json& arguments, SpoolArea place) {
  const auto id = parse_record_id(arguments["id"].text());
  if (!id) return id.error();
  const PayloadForm form = arguments["compact"].flag() ? PayloadForm::compact : PayloadForm::text;
  if (wants_kept(arguments, place)) return show_kept(premises, *id, form);
  auto record = show_in(premises.spool, place, *id);
  if (!record && record.error().kind == ErrorKind::not_found) {
    const bool queued = place == SpoolArea::quarantine;
    const auto elsewhere = show_in(premises.spool, queued ? SpoolArea::custody : SpoolArea::quarantine, *id);
    if (!elsewhere && elsewhere.error().kind == ErrorKind::io) return elsewhere.error();
    if (elsewhere || elsewhere.error().kind != ErrorKind::not_found)
      return Error{ErrorKind::not_found,
                   fmt::format("record {0} is {1}; run `holdfast {2} show {0}`", *id,
                               queued ? "queued" : "in quarantine", queued ? "spool" : "quarantine")};
    const auto fate = premises.spool.fate(*id);
    if (!fate) return fate.error();
    const bool may_be_kept =
        premises.spool.kept().enabled && fate->value_or(RecordFate::delivered) == RecordFate::delivered;
    return Error{ErrorKind::not_found,
                 fmt::format("{}; {}{}", record.error().text, fate_text(*fate),
                             may_be_kept ? ". `holdfast spool show --kept` searches the kept records" : "")};
  }
  if (!record) return record.error();
  mask_query_in_key(record->body);
  SecretHider hider(premises);
  Json answer = hider.answer_for(*record, form);
  if (place == SpoolArea::custody) add_rejections(answer, premises, record->summary, true);
  hider.hide_in_response(answer, &*record);
  if (std::string why = identity_explanation(premises, *record); !why.empty())
    answer.set("explanation", std::move(why));
  return answer;
}

Result<Json> export_records(const Premises& premises, const Json& arguments, SpoolArea place) {
  Spool& spool = premises.spool;
  auto filter = optional_filter(arguments, spool, place);
  if (!filter) return filter.error();
  const Sequence through = through_of(arguments, spool);
  filter->through = through;
  Json::List records, bad;
  SecretHider hider(premises);
  std::uint64_t bytes = 0;
  const auto add = [&](const auto& record) -> Result<void> {
    auto read = spool.read(record);
    if (!read) return read.error();
    if (auto* opened = std::get_if<OpenedRecord>(&*read)) {
      if (!has_wanted_body(*filter, *opened)) return {};
      if (place == SpoolArea::quarantine) opened->summary.waiting.clear();  // it is not queued for those that lack it
      records.push_back(hider.answer_for(std::move(*opened), PayloadForm::compact));
      bytes += record.size;
    } else if (const ReadFailure failure = std::get<ReadFailure>(*read); failure != ReadFailure::gone) {
      bad.emplace_back(Json::Fields{{"id", record.id.short_hex()}, {"reason", read_failure_text(failure)}});
    }
    return {};
  };
  const auto add_kept = [&]() -> Result<ScannedPage> {
    auto kept = kept_page(premises, *filter, after_of(arguments), kMaxPage);
    if (!kept) return kept.error();
    for (KeptRecord& record : kept->records)
      records.push_back(
          with_delivery(hider.answer_for(std::exchange(record.opened, {}), PayloadForm::compact), record));
    if (kept->met_damage) bad.emplace_back(Json::Fields{{"id", RecordId().short_hex()}, {"reason", "damaged"}});
    return ScannedPage{kept->next, records.size()};
  };
  const auto full = [&] { return bytes >= kExportPageBytes; };
  const auto page = wants_kept(arguments, place)
                        ? add_kept()
                        : scan_page(spool, place, after_of(arguments), kMaxPage, *filter, add, full);
  if (!page) return page.error();
  if (filter->subject && !filter->names_one() && after_of(arguments) == 0 && page->next == 0)
    HOLDFAST_TRY(check_found(*filter, records.size() + bad.size(), place));
  // An initializer list would copy the payloads.
  Json answer;
  answer.set("records", std::move(records));
  answer.set("bad", std::move(bad));
  answer.set("examined", page->examined);
  answer.set("through", through);
  answer.set("next", page->next);
  return answer;
}

Result<Json> verify_records(const Premises& premises, const Json& arguments) {
  Json bad{Json::List()};
  const auto note = [&](const RecordSummary& record, Reason reason) {
    const auto again = premises.spool.read(record);
    const ReadFailure* failure = again ? std::get_if<ReadFailure>(&*again) : nullptr;
    Json one = row_answer(record, premises.spool);
    one.set("reason", failure != nullptr ? std::string_view(read_failure_text(*failure)) : reason_text(reason));
    bad.add(std::move(one));
  };
  std::uint64_t examined = 0;
  const auto next = premises.spool.verify(after_of(arguments), limit_of(arguments), note,
                                          [&](std::uint64_t records) { examined += records; });
  if (!next) return next.error();
  // Since startup, because a pack counts only for its first reader, which may be the startup check or a target.
  const std::uint64_t repaired = premises.spool.status().repaired_packs;
  return Json(
      Json::Fields{{"bad", std::move(bad)}, {"next", *next}, {"examined", examined}, {"repaired_packs", repaired}});
}

}  // namespace holdfast
