#include "appliance/service/control/record_filter.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::size_t kMinIdDigits = 4;
constexpr std::size_t kMaxIdDigits = 64;
// A shorter number may be meant as a sequence, and in a large backlog some other record's id would start with it.
constexpr std::size_t kMinBareDecimalId = 8;

Error invalid_filter(const std::string& why) {
  return {ErrorKind::invalid, "invalid filter: " + why};
}

bool is_hexadecimal(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789abcdefABCDEF") == std::string_view::npos;
}

// The subject of an MQTT topic or filter; empty if the text has neither a wildcard nor a slash between two levels.
// A subject may contain such characters too, so this is only advice.
std::string subject_spelling(std::string_view topic) {
  const bool has_levels = topic.find('/') != std::string_view::npos && topic.find("//") == std::string_view::npos &&
                          topic.find("./") == std::string_view::npos && topic.find("/.") == std::string_view::npos;
  if (!has_levels && topic != "#") return "";
  std::string subject;
  for (const char c : topic)
    subject += c == '/' ? "." : c == '.' ? "//" : c == '+' ? "*" : c == '#' ? ">" : std::string{c};
  return valid_pattern(subject) ? subject : "";
}

Result<void> add_condition(RecordFilter& filter, const std::string& word, const Spool& spool, SpoolArea place) {
  if (word == "all") {
    filter.everything = true;
    return {};
  }
  const std::size_t sign = word.find('=');
  const std::string name = word.substr(0, sign);
  const std::string value = sign == std::string::npos ? "" : word.substr(sign + 1);
  if (name == "target") {
    const auto target = known_target(spool, value, false);
    if (!target) return target.error();
    filter.target = *target;
  } else if (name == "id") {
    const auto id = parse_record_id(value);
    if (!id) return id.error();
    filter.id_prefix = *id;
  } else if (name == "subject") {
    if (!valid_pattern(value)) return invalid_filter("subject= must be a pattern such as telemetry.>");
    filter.subject = value;
  } else if (name == "site") {
    if (value.empty()) return invalid_filter("site= must be the site of a device, such as truck-07");
    filter.site = value;
  } else if (name == "sequence") {
    filter.sequence = parse_decimal<Sequence>(value);
    if (!filter.sequence) return invalid_filter("sequence= must be a spool sequence number");
  } else if (name == "reason" && place == SpoolArea::quarantine) {
    filter.reason = reason_from_text(in_lower_case(value));
    if (!filter.reason) return invalid_filter("reason= must be a quarantine reason such as no_route");
  } else if (name == "reason") {
    return invalid_filter("reason= applies only to `holdfast quarantine` commands");
  } else {
    return invalid_filter(fmt::format("expected target=NAME, id=HEX, subject=PATTERN, site=NAME, sequence=N, {}or all",
                                      place == SpoolArea::quarantine ? "reason=REASON, " : ""));
  }
  return {};
}

// `list_page` returns up to so many records above a sequence.
Result<void> check_one_id_matches(const RecordFilter& filter, const auto& list_page) {
  constexpr std::size_t kRecordsPerPage = 1000;
  std::optional<RecordId> first;
  for (Sequence after = 0;;) {
    const auto page = list_page(after, kRecordsPerPage);
    if (!page) return page.error();
    for (const auto& record : *page) {
      after = record.sequence;
      if (!filter.may_match(record)) continue;
      if (first && *first != record.id)
        return Error{ErrorKind::invalid,
                     fmt::format("nothing was deleted: the id matches several records, such as {} and {}; use a longer "
                                 "id",
                                 first->short_hex(), record.id.short_hex())};
      first = record.id;
    }
    if (page->size() < kRecordsPerPage) return {};
  }
}

}  // namespace

Result<RecordFilter> parse_filter(const Json& words, const Spool& spool, SpoolArea place) {
  RecordFilter filter;
  std::set<std::string> names;
  for (const Json& word : words.list()) {
    if (word.text().size() < kMinBareDecimalId && parse_decimal<Sequence>(word.text()))
      return invalid_filter(fmt::format("write id={0} or sequence={0}", word.text()));
    const std::string condition = as_condition(word.text());
    if (!names.insert(condition.substr(0, condition.find('='))).second)
      return invalid_filter("each condition may appear only once");
    HOLDFAST_TRY(add_condition(filter, condition, spool, place));
  }
  if (!filter.is_narrow() && !filter.everything)
    return Error{ErrorKind::invalid, "missing filter; use \"all\" for every record"};
  if (filter.is_narrow() && filter.everything)
    return invalid_filter("\"all\" cannot be combined with other conditions");
  return filter;
}

std::string as_condition(const std::string& word) {
  return is_hexadecimal(word) ? "id=" + word : word;
}

Result<std::string> parse_record_id(std::string_view text) {
  if (text.starts_with("id=")) text.remove_prefix(3);
  if (is_hexadecimal(text) && text.size() >= kMinIdDigits && text.size() <= kMaxIdDigits) return in_lower_case(text);
  return Error{ErrorKind::invalid, "invalid record id: expected 4 to 64 hexadecimal digits, as shown by `spool list`"};
}

Result<TargetNumber> known_target(const Spool& spool, const std::string& name, bool configured) {
  for (const TargetStatus& target : spool.status().targets) {
    if (target.name != name) continue;
    if (configured && !target.active)
      return Error{ErrorKind::invalid, "target " + name + " is not in the configuration"};
    return target.number;
  }
  return Error{ErrorKind::not_found, "target " + name + " not found; `holdfast status` lists the targets"};
}

Result<void> check_found(const RecordFilter& filter, std::uint64_t matches, SpoolArea place) {
  if (matches > 0) return {};
  if (const std::string subject = subject_spelling(filter.subject.value_or("")); !subject.empty())
    return invalid_filter(fmt::format("no record has this subject; for an MQTT topic, write 'subject={}'", subject));
  if (!filter.names_one()) return {};
  return Error{ErrorKind::not_found,
               fmt::format("no {} record matches the filter", place == SpoolArea::custody ? "queued" : "quarantined")};
}

Result<void> check_id_is_unique(const RecordFilter& filter, Spool& spool, SpoolArea place) {
  if (!filter.id_prefix) return {};
  if (place == SpoolArea::custody)
    return check_one_id_matches(filter, [&](Sequence after, std::size_t limit) { return spool.list(after, limit); });
  return check_one_id_matches(filter,
                              [&](Sequence after, std::size_t limit) { return spool.list_quarantine(after, limit); });
}

std::vector<std::string_view> quarantine_reason_names() {
  std::vector<std::string_view> names;
  for (auto number = std::uint16_t{1}; number < static_cast<std::uint16_t>(Reason::discarded); ++number) {
    const std::string_view name = reason_text(static_cast<Reason>(number));
    if (reason_from_text(name)) names.push_back(name);
  }
  return names;
}

}  // namespace holdfast
