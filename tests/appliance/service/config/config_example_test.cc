// The configuration that the package brings: it names every key there is, and each of its lines can be had.
#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <map>
#include <set>
#include <sstream>

#include "appliance/service/config/config_file.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

struct Line {
  std::size_t marks = 0;  // # before it
  std::string text;
  std::string key;  // of a heading: the heading; of talk: empty
};

// A heading and what is beneath it; a table of a target is a part of it.
struct Section {
  std::string heading;
  std::size_t marks = 0;
  std::vector<Line> lines;

  std::string type() const {
    for (const Line& line : lines)
      if (line.key == "type") return heading + ' ' + line.text.substr(0, line.text.find('#'));
    return heading;
  }
  // Without what is marked beyond `marks`; `also`: a line that is had all the same.
  std::string text(const Line* also = nullptr) const {
    std::string out;
    for (const Line& line : lines)
      if (!line.key.empty() && (line.marks <= marks || &line == also)) out += line.text + '\n';
    return out;
  }
};

Line read_line(const std::string& written) {
  Line line;
  line.marks = std::min(written.find_first_not_of('#'), written.size());
  line.text = written.substr(line.marks);
  if (line.text.starts_with('[')) line.key = line.text.substr(0, line.text.find(' '));
  const std::size_t sign = line.text.find(" = ");
  const std::string word = line.text.substr(0, sign);
  const bool is_key = sign != std::string::npos && !word.empty() && word.find_first_of(" .,:`") == std::string::npos;
  if (is_key) line.key = word;
  return line;
}

std::vector<Section> example() {
  std::ifstream file(source_dir() + "/packaging/reference.toml");
  std::vector<Section> sections;
  for (std::string written; std::getline(file, written);) {
    if (written == "site = \"\"") written = "site = \"truck-07\"";
    Line line = read_line(written);
    if (line.key.starts_with('[') && line.key != "[[target.table]]") sections.push_back({line.key, line.marks, {}});
    if (!sections.empty()) sections.back().lines.push_back(std::move(line));
  }
  return sections;
}

// What is had without doing anything, and in place of one section, or beside it, `text`.
std::string file_with(const std::vector<Section>& sections, const Section& one, const std::string& text) {
  std::string out;
  for (const Section& section : sections)
    out += &section == &one ? text : section.marks == 0 ? section.text() : std::string();
  return out;
}

std::string errors_of(const std::string& text) {
  std::string out;
  for (const Finding& finding : parse_config(text).errors) out += finding_text("h", finding) + '\n';
  return out;
}

// What else a line takes, in place of, or beside, the others of its section.
const std::map<std::string, std::pair<std::string, std::string>> kTakes{
    {"key_file", {"credential = \"spool.key\"", ""}},
    {"user", {"", "password_file = \"/p\""}},
    {"password_file", {"", "user = \"u\""}},
    {"tls_cert", {"", "tls_key = \"/k\""}},
    {"tls_key", {"", "tls_cert = \"/k\""}},
    {"start_sequence", {"", "deliver_policy = \"by_start_sequence\""}},
    {"start_time", {"", "deliver_policy = \"by_start_time\""}},
    {"message_id_scope", {"", "identity = \"message_id\""}},
    {"proxy_login_file", {"", "proxy = \"http://p:1\""}},
    {"effect_column", {"", "effect_key = \"message_id\""}},
    {"may_differ", {"", "mode = \"insert_ignore\""}},
    {"version_column", {"", "mode = \"upsert\""}},
    {"update_columns", {"", "mode = \"upsert\""}},
    {"uplinks", {"", "[[uplink]]\nname = \"satellite\""}},
    {"encoding", {"", "split = \"lines\""}},
    {"needs_line_ending", {"", "split = \"lines\""}},
    {"csv", {"", "split = \"csv\""}},
    {"default_path", {"url = \"https://ingest.example/v1/events\"", "url = \"https://h{path}{query}\""}},
    {"rows_are_unique", {"", "follow = true\nsplit = \"lines\""}},
    {"time_format", {"", "time = \"field:t\""}},
    {"time_optional", {"", "time = \"field:t\""}},
    {"url_file", {"url = \"https://ntfy.example/pumps\"", ""}},
    {"heartbeat_every", {"", "heartbeat_url = \"https://h\""}},
    {"kms_key", {"", "encryption = \"aws:kms\""}},
};

std::string with_what_it_takes(std::string text, const std::string& key) {
  // A table's time_zone needs no other key.
  const bool is_zone_of_source = key == "time_zone" && text.find("[[source]]") != std::string::npos;
  const auto takes = kTakes.find(is_zone_of_source ? "time_format" : key);
  if (takes == kTakes.end()) return text;
  const auto& [without, with] = takes->second;
  if (!without.empty()) text.replace(text.find(without), without.size(), "");
  return text + with + '\n';
}

TEST(Example, AsItIs_LacksOnlyTheSite) {
  const std::vector<Section> sections = example();
  ASSERT_GT(sections.size(), 8u);
  const LoadedConfig loaded = parse_config(file_with(sections, sections[0], sections[0].text()));
  EXPECT_TRUE(loaded.ok() && loaded.warnings.empty());
}

TEST(Example, EachSectionAndEachLine_CanBeHad) {
  const std::vector<Section> sections = example();
  std::size_t tried = 0;
  for (const Section& section : sections) {
    EXPECT_EQ(errors_of(file_with(sections, section, section.text())), "") << section.type();
    for (const Line& line : section.lines) {
      if (line.key.empty() || line.marks <= section.marks) continue;
      ++tried;
      EXPECT_EQ(errors_of(file_with(sections, section, with_what_it_takes(section.text(&line), line.key))), "")
          << section.type() << ": " << line.text;
    }
  }
  EXPECT_GT(tried, 80u);
}

// The keys that are known in a section, as the complaint about one that is not tells them.
std::set<std::string> known_in(const std::vector<Section>& sections, const Section& section,
                               const std::string& heading) {
  std::string text = section.text();
  const std::size_t behind = text.find('\n', text.find(heading)) + 1;
  const std::string errors = errors_of(file_with(sections, section, text.insert(behind, "bogus_key = 1\n")));
  const std::string before = "valid keys: ";
  const std::size_t from = errors.find(before);
  EXPECT_NE(from, std::string::npos) << errors;
  std::istringstream names(errors.substr(from + before.size(), errors.find('\n', from) - from - before.size()));
  std::set<std::string> known;
  for (std::string name; std::getline(names, name, ',');) known.insert(name.substr(name.find_first_not_of(' ')));
  return known;
}

std::set<std::string> words_of(const Section& section) {
  std::set<std::string> words;
  for (const Line& line : section.lines) {
    std::string word;
    for (const char c : line.text + ' ') {
      if ((c >= 'a' && c <= 'z') || c == '_' || (c >= '0' && c <= '9')) {
        word += c;
      } else {
        words.insert(std::exchange(word, ""));
      }
    }
  }
  return words;
}

TEST(Example, NamesEveryKey) {
  const std::vector<Section> sections = example();
  std::map<std::string, std::set<std::string>> known, named;  // by section and type
  for (const Section& section : sections) {
    known[section.type()].merge(known_in(sections, section, section.heading));
    named[section.type()].merge(words_of(section));
    if (section.text().find("[[target.table]]") != std::string::npos)
      known[section.type()].merge(known_in(sections, section, "[[target.table]]"));
  }
  const std::set<std::string> of_all_targets{"required",     "allow_discard", "order",      "window",
                                             "window_bytes", "uplinks",       "fresh_share", "keep_order",
                                             "gather",       "ignores_repeats"},
      of_optional_ones{"backlog_records", "backlog_bytes"};
  for (const auto& [type, keys] : known) {
    EXPECT_GE(keys.size(), 1u) << type;
    const bool hub = type.find("nats") != std::string::npos;
    for (const std::string& key : keys) {
      const bool is_target = type.starts_with("[[target]]");
      if (is_target && !hub && of_all_targets.contains(key)) continue;
      if (is_target && type.find("file") == std::string::npos && of_optional_ones.contains(key)) continue;
      EXPECT_TRUE(named[type].contains(key)) << type << ": " << key;
    }
  }
  EXPECT_EQ(known.size(), 8u + 4u + 10u) << "eight sections; four source types; each target type of the example";
}

}  // namespace
}  // namespace holdfast
