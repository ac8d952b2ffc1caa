// Finds renamed fields in a table's rows, for each site, because a fleet's producers are not all updated at once.
//
// A field counts as renamed if it used to come regularly, is missing now, and the rows have an unmapped field that is
// new. A field that only pauses brings no new one, and a sparse field is not regular. One that has returned after such
// an absence is optional. To save time, a payload is read only at the end of a batch, and at a threshold of a count.
//
// A line of the state has these parts, separated by tabs: "#fields", a checksum of the mapping, the site, and the
// history's text. The device's own site is empty. Another site has a line only for a renamed or optional field.
//
// Threads: one at a time.
#pragma once

#include <map>
#include <set>
#include <span>
#include <string>

#include "forwarder/targets/sql/model/sql_row.h"

namespace holdfast {

class SqlRenameWatch {
 public:
  // `table` outlives the watch.
  explicit SqlRenameWatch(const SqlTable& table);

  // Counts the delivered records of a batch. Returns whether lines() should be saved.
  bool note(std::span<const SqlRow> records, std::span<const Outcome> outcomes);
  // Whether the latest rows suggest it. `pending` are records that note() has not seen yet.
  bool may_be_renamed(std::size_t column, const std::string& site, std::span<const SqlRow> pending) const;
  // One text for each renamed field.
  std::vector<std::string> warnings() const;

  // Ignores other lines, and sites that are known already. A part that cannot be read starts afresh.
  void read_line(std::string_view line);
  std::string lines() const;

 private:
  struct Field {
    bool seen = false, regular = false, optional = false;
    bool proven = false;                // false if it is regular only because the first row had it
    bool renamed = false;               // until the next value
    unsigned present = 0, missing = 0;  // consecutive rows
    unsigned suspicion = 0;             // counts down with each payload that is read and has no new field

    bool count(bool has_value);
  };
  struct History {
    std::vector<Field> fields;      // by column
    std::set<std::uint32_t> known;  // the CRC-32C of unmapped paths

    bool has(bool Field::* flag) const { return std::ranges::any_of(fields, flag); }
    void add(const SqlTable& table, std::span<const SqlRow* const> rows);
    void examine(const SqlTable& table, const SqlRow& row);
    // A word for each column: "?" if it is optional, "-" if it is not regular, or else the number of rows since it was
    // renamed. Then follows `known`. All are decimal, and end with a space.
    std::string text() const;
  };

  const SqlTable* table_;
  std::string line_start_;
  std::map<std::string, History> sites_;
  std::uint64_t changes_ = 0;
};

}  // namespace holdfast
