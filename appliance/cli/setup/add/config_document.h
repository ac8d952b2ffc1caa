// The text of a configuration as sections and entries, and edits that leave every other byte as it is.
//
// The text must be valid TOML for the result to mean anything, but any text can be given. Edits are collected, so the
// sections always describe the original. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/settings/config_values.h"

namespace holdfast {

class ConfigDocument {
 public:
  using Span = TextSpan;
  struct Entry : WrittenValue {
    std::string key;  // without quotes and blanks
    Span lines;
  };
  struct Section {
    std::string name;      // "target.table"; empty for the entries before the first heading
    std::size_t lead = 0;  // where the comment directly above the heading begins
    Span heading;
    std::size_t end = 0;  // after its last line that is not blank
    std::vector<Entry> entries;

    const Entry* find(std::string_view key) const;
    // The value without its quotes; empty if there is no such key.
    std::string text_of(std::string_view key) const;
  };

  explicit ConfigDocument(std::string text);
  ConfigDocument(const ConfigDocument&) = delete;
  ConfigDocument& operator=(const ConfigDocument&) = delete;

  const std::string& original() const { return text_; }
  std::vector<const Section*> sections(std::string_view name) const;
  // Those that belong to `parent`, such as the tables of a target.
  std::vector<const Section*> children(const Section& parent) const;
  // Whether it is written as `name = [...]`, to which no [[name]] can be added.
  bool is_inline(std::string_view name) const;
  // As written, with line feeds as line ends.
  std::string lines_of(Span lines) const;

  // A `text` consists of whole lines, the first of which is blank. It gets the document's line ends. Insertions at one
  // place keep the order of the calls.
  void insert_before(const Section& section, std::string_view text);
  // After the section's children too.
  void insert_after(const Section& section, std::string_view text);
  void append(std::string_view text);
  // Here the lines need no blank one.
  void insert_below_heading(const Section& section, std::string_view text) { insert_lines(section.heading.end, text); }
  // `literal` is a TOML string. The entry's value is a string, or an array of them that is not empty.
  void add_to_list(const Entry& entry, const std::string& literal);
  void replace(Span span, const std::string& literal);
  // With its children.
  void comment_out(const Section& section);
  // With its children, the comments that touch them, and the blank line above each. Other comments stay.
  void remove(const Section& section);
  // The entry's value is an array of several strings.
  void remove_from_list(const Entry& entry, std::size_t index);

  std::string edited() const;
  // The hunks of a unified diff without context.
  std::string difference() const;

 private:
  struct Edit {
    Span span;
    std::string text;
  };

  void insert_lines(std::size_t at, std::string_view text);
  void comment_out_lines(Span lines);
  std::vector<Edit> sorted_edits() const;

  const std::string text_;
  std::vector<Section> sections_;
  std::vector<Edit> edits_;
};

}  // namespace holdfast
