#include "forwarder/targets/sql/checks/sql_rename_watch.h"

#include <fmt/format.h>

#include <bit>
#include <utility>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/targets/sql/checks/sql_unmapped.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr unsigned kRegularRows = 20;         // consecutive rows that make a field regular, or end that
constexpr unsigned kRowsToConfirm = 100;      // before a rename is reported
constexpr unsigned kFullSuspicion = 10;       // it outlasts a few messages of another kind, such as heartbeats
constexpr std::size_t kMostKnownPaths = 512;  // with more, the names are probably data, and none counts as new
// Fields that come and go would wear the disk. After so many changes, the interval between saves doubles.
constexpr std::uint64_t kChangesAlwaysSaved = 128;

}  // namespace

// Returns whether a threshold was reached.
bool SqlRenameWatch::Field::count(bool has_value) {
  if (has_value && suspicion > 0 && missing >= kRegularRows) *this = {.optional = true};
  if (optional) return false;
  const bool is_first = !std::exchange(seen, true);
  present = has_value ? present + 1 : 0;
  if (!has_value)
    return regular && missing < kRowsToConfirm && (++missing == kRegularRows || missing == kRowsToConfirm);
  missing = suspicion = 0;
  proven = proven || present == kRegularRows;
  regular = regular || proven || is_first;
  return is_first || present == kRegularRows;
}

void SqlRenameWatch::History::add(const SqlTable& table, std::span<const SqlRow* const> rows) {
  fields.resize(table.columns.size());
  for (const SqlRow* row : rows) {
    bool is_due = row == rows.back();
    for (std::size_t i = 0; i < fields.size(); ++i) {
      if (table.columns[i].rarely_filled || !table.columns[i].reads_json()) continue;
      is_due = fields[i].count(row->values[i].form != SqlValue::Form::null) || is_due;
    }
    if (is_due && has(&Field::seen)) examine(table, *row);
  }
}

void SqlRenameWatch::History::examine(const SqlTable& table, const SqlRow& row) {
  SqlFields fresh = unmapped_fields(table, row.payload, row.item_json);
  std::erase_if(fresh, [&](const auto& field) {
    // A producer may send a value under both names for a while. Short values are often equal by chance.
    for (std::size_t i = 0; field.second.size() > 1 && i < fields.size(); ++i) {
      if (fields[i].regular && as_text(row.values[i].view()) == trim_ends(field.second, "\"")) return true;
    }
    return known.size() == kMostKnownPaths || known.contains(crc32c(as_bytes(field.first)));
  });
  for (std::size_t i = 0; i < fields.size(); ++i) {
    Field& field = fields[i];
    if (field.missing == 0 || field.renamed) continue;
    if (!fresh.empty() && lacks_field(table.columns[i], row)) {
      field.renamed = field.suspicion > 0 && field.missing == kRowsToConfirm;
      field.suspicion = kFullSuspicion;
    } else if (field.suspicion > 0) {
      --field.suspicion;
    }
    if (field.missing >= kRegularRows && (field.suspicion == 0 || !field.proven)) field = {.seen = true};
  }
  if (std::ranges::any_of(fields, [](const Field& field) { return field.suspicion > 0; })) return;
  for (const auto& [path, value] : fresh) {
    if (known.size() < kMostKnownPaths) known.insert(crc32c(as_bytes(path)));
  }
}

std::string SqlRenameWatch::History::text() const {
  std::string text;
  for (const Field& field : fields) {
    const unsigned rows = field.renamed ? kRowsToConfirm : std::min(field.missing, kRowsToConfirm - 1);
    text += field.regular ? std::to_string(field.suspicion > 0 ? rows : 0) + ' ' : field.optional ? "? " : "- ";
  }
  for (const std::uint32_t path : known) text += std::to_string(path) + ' ';
  return text;
}

SqlRenameWatch::SqlRenameWatch(const SqlTable& table) : table_(&table) {
  std::string mapping = table.name + '\n' + join_each(table.subjects, " ");
  for (const SqlColumn& column : table.columns)
    mapping += fmt::format("\n{}\t{}\t{}", column.name, column.source_text, column.rarely_filled);
  line_start_ = fmt::format("#fields\t{}\t", crc32c(as_bytes(mapping)));
}

bool SqlRenameWatch::note(std::span<const SqlRow> records, std::span<const Outcome> outcomes) {
  std::map<std::string, std::vector<const SqlRow*>> by_site;
  for (std::size_t i = 0; i < records.size(); ++i) {
    if (outcomes[i].kind != OutcomeKind::delivered) continue;
    for (const SqlRow& row : records[i].table_rows()) by_site[records[i].other_site].push_back(&row);
  }
  bool saves = false;
  for (const auto& [site, rows] : by_site) {
    History& history = sites_[site];
    const std::string before = history.text();
    const bool warned = history.has(&Field::renamed), had_optional = history.has(&Field::optional);
    history.add(*table_, rows);
    if (warned != history.has(&Field::renamed) || had_optional != history.has(&Field::optional)) saves = true;
    if ((!site.empty() && !warned) || history.text() == before) continue;
    ++changes_;
    saves = saves || changes_ < kChangesAlwaysSaved || std::has_single_bit(changes_);
  }
  return saves;
}

bool SqlRenameWatch::may_be_renamed(std::size_t column, const std::string& site,
                                    std::span<const SqlRow> pending) const {
  std::vector<const SqlRow*> rows;
  for (const SqlRow& record : pending) {
    if (record.other_site != site) continue;
    for (const SqlRow& row : record.table_rows()) rows.push_back(&row);
  }
  History history = sites_.contains(site) ? sites_.at(site) : History();
  history.add(*table_, rows);
  return history.fields[column].suspicion > 0;
}

std::vector<std::string> SqlRenameWatch::warnings() const {
  std::vector<std::string> texts;
  for (std::size_t i = 0; i < table_->columns.size(); ++i) {
    const auto site = std::ranges::find_if(sites_, [&](const auto& one) { return one.second.fields[i].renamed; });
    if (site == sites_.end()) continue;
    texts.push_back(
        fmt::format("column {} of table {} has had no value from `{}` in the last {} rows or more{} (they "
                    "have a new field that is not mapped, so it may have been renamed)",
                    table_->columns[i].name, table_->name, table_->columns[i].source_text, kRowsToConfirm,
                    site->first.empty() ? "" : " of site " + site->first));
  }
  return texts;
}

void SqlRenameWatch::read_line(std::string_view line) {
  if (!line.starts_with(line_start_) || !is_utf8(line)) return;
  line.remove_prefix(line_start_.size());
  const auto [site, is_new] = sites_.try_emplace(std::string(take_until(line, "\t")));
  if (!is_new) return;
  History& history = site->second;
  history.fields.resize(table_->columns.size());
  for (Field& field : history.fields) {
    const std::string_view word = take_until(line, " ");
    const auto missing = parse_decimal<unsigned>(word);
    field.optional = word == "?";
    field.seen = missing || word == "-";
    field.regular = field.proven = missing.has_value();
    field.missing = std::min(missing.value_or(0), kRowsToConfirm);
    field.suspicion = field.missing > 0 ? kFullSuspicion : 0;
    field.renamed = field.missing == kRowsToConfirm;
  }
  while (!line.empty() && history.known.size() < kMostKnownPaths) {
    if (const auto path = parse_decimal<std::uint32_t>(take_until(line, " "))) history.known.insert(*path);
  }
}

std::string SqlRenameWatch::lines() const {
  std::string text;
  for (const auto& [site, history] : sites_) {
    if (site.empty() || history.has(&Field::renamed) || history.has(&Field::optional))
      text += fmt::format("{}{}\t{}\n", line_start_, site, history.text());
  }
  return text;
}

}  // namespace holdfast
