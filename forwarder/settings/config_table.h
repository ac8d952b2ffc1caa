// One table of the configuration file, read key by key: what a key must be is said where it is read, and what is wrong
// with it is said at its line. A key that nobody asked for is unknown, and is complained about when the table is done.
//
// Every string is expanded from the environment (environment.h). Messages quote it as written, because a variable may
// hold a secret.
//
// A fault never stops the reading: the value keeps its default, and the findings grow. The only door to toml++.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "forwarder/settings/config_finding.h"
#include "forwarder/settings/config_paths.h"
#include "forwarder/settings/rules.h"
#include "spool/base/clock.h"
#include "spool/record/field_path.h"

namespace holdfast {

class ConfigTable {
 public:
  using Read = std::function<void(ConfigTable&)>;
  using Texts = std::vector<std::string>;
  using Pairs = std::vector<std::pair<std::string, std::string>>;
  // A value as text. `shown` is what messages may quote.
  struct Spelling {
    std::string text;
    std::string shown;
  };

  // Hands the whole file to `read`; with a fault of syntax that is what is wrong, and nothing is read.
  // Relative paths start at `directory`; if it is empty, at the working directory.
  static std::optional<Finding> parse(std::string_view text, Findings& findings, const Read& read,
                                      const std::string& directory = {});

  ConfigTable(const ConfigTable&) = delete;
  ConfigTable& operator=(const ConfigTable&) = delete;
  ~ConfigTable();

  const KeyLines& lines() const;
  // Also makes the key a known one.
  bool has(std::string_view key);
  bool has_array(std::string_view key);
  // At the key's own line, or at the table's where there is no such key; `other` as Findings has it.
  void complain(std::string_view key, const std::string& text, std::string_view other = {});
  void warn(std::string_view key, const std::string& text);

  // The string at `key`, or at `name` in the table at `key`, before expansion. The strings of an array are joined with
  // commas. Empty for any other value. Also makes the key a known one.
  std::string written(std::string_view key, std::string_view name = {});
  // From now on, in the whole file, an unset variable stays as it is written and draws only a warning.
  void keep_unset_variables();
  // The name of the first unset variable that has been read in this table or below it; empty if there is none.
  std::string unset_variable() const;
  // The paths that have been read in this table or below it. Valid until the next key is read.
  std::span<const ConfiguredPath> paths() const;

  // Blanks around the value are removed if the rule would refuse them. With path_rule, the path is made absolute.
  // Returns whether the key holds a string.
  bool text(std::string_view key, std::string& into, TextRule rule);
  void required_text(std::string_view key, std::string& into, TextRule rule);
  // `empty`: what is said of a list without entries; null allows one. A single string is a list of one.
  void texts(std::string_view key, Texts& into, TextRule rule, const char* empty);
  // The same for a list that may have more than 64 entries.
  void texts(std::string_view key, Texts& into, TextRule rule, const char* empty, std::size_t most);
  void flag(std::string_view key, bool& into);
  void duration(std::string_view key, Nanoseconds& into, Nanoseconds least, Nanoseconds most);
  void percent(std::string_view key, double& into);
  // A percentage, stored as a number from 0 to 1.
  void share(std::string_view key, double& into);
  // A string or a whole number, for the caller to parse. `wanted` describes a right value, for the error about a type.
  std::optional<Spelling> quantity(std::string_view key, const char* wanted);
  void field_path(std::string_view key, FieldPath& into);

  template <typename Count>
  void count(std::string_view key, Count& into, std::uint64_t least, std::uint64_t most) {
    if (const auto value = number(key, least, most)) into = static_cast<Count>(*value);
  }
  // `why`, if any, explains the range.
  template <typename Size>
  void bytes(std::string_view key, Size& into, std::uint64_t least, std::uint64_t most, std::string_view why = {}) {
    if (const auto value = size(key, least, most, why)) into = static_cast<Size>(*value);
  }
  // An array of them, in place of what was there.
  void counts(std::string_view key, std::vector<int>& into, int least, int most);
  template <typename Choice>
  void choice(std::string_view key, Choice& into, std::initializer_list<std::pair<std::string_view, Choice>> choices) {
    std::vector<std::string_view> words;
    for (const auto& entry : choices) words.push_back(entry.first);
    if (const auto place = one_of(key, words)) into = (choices.begin() + *place)->second;
  }

  // Returns the index of the key's value in `words`. If it is missing or unknown, reports an error.
  std::optional<std::size_t> required_choice(std::string_view key, const std::vector<std::string_view>& words);

  // `[key]`. A required one that is missing is read as an empty one, so that each missing key is named.
  void section(std::string_view key, bool required, const Read& read);
  // `[[key]]`, any number of them.
  void each(std::string_view key, const Read& read);
  // `key = { … }`; false where there is none, or something else stands there.
  bool inner(std::string_view key, const Read& read);
  // `key = { name = "text", … }`, in the order of their names; each of them must pass its rule.
  void pairs(std::string_view key, Pairs& into, TextRule name_rule, TextRule value_rule);
  // The same, but a value may also be an array of strings, which gives a pair for each.
  void pairs_with_lists(std::string_view key, Pairs& into, TextRule name_rule, TextRule value_rule);

 private:
  struct Inside;
  explicit ConfigTable(std::unique_ptr<Inside> inside);
  void read_pairs(std::string_view key, Pairs& into, TextRule name_rule, TextRule value_rule, bool lists);
  std::optional<std::uint64_t> number(std::string_view key, std::uint64_t least, std::uint64_t most);
  std::optional<std::uint64_t> size(std::string_view key, std::uint64_t least, std::uint64_t most,
                                    std::string_view why);
  std::optional<std::ptrdiff_t> one_of(std::string_view key, const std::vector<std::string_view>& words,
                                       bool is_cause = false);

  std::unique_ptr<Inside> inside_;
};

}  // namespace holdfast
