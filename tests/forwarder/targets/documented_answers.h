// The rows of each target's RESPONSES.md, so that a row that says something else than the code fails a test.
#pragma once

#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <string>
#include <vector>

#include "forwarder/outcome.h"
#include "tests/support/paths.h"
#include "tests/support/pattern.h"

namespace holdfast {

struct DocumentedAnswer {
  std::string answer;   // the first cell
  std::string outcome;  // the second, like "hold the lane `no_stream`"
};

inline constexpr const char* kSharedHttpStatuses = "HTTP statuses";

// `section` is a target's folder, whose whole file counts, or kSharedHttpStatuses, a heading of the shared file.
inline std::vector<std::string> documented_lines(const std::string& section) {
  const bool is_shared = section == kSharedHttpStatuses;
  const std::string folder = is_shared ? std::string() : section + '/';
  const std::string page = "forwarder/targets/" + folder + "RESPONSES.md";
  std::ifstream file(source_dir() + '/' + page);
  std::vector<std::string> lines;
  bool inside = !is_shared;
  for (std::string line; std::getline(file, line);) {
    if (is_shared && line.starts_with("## ")) inside = line == "## " + section;
    if (inside) lines.push_back(line);
  }
  EXPECT_FALSE(lines.empty()) << page << " has no lines for " << section;
  return lines;
}

// Of the tables of one target's section.
inline std::vector<DocumentedAnswer> documented_answers(const std::string& section) {
  const std::string row(R"(\| (.+?) \| (.+?) \|.*)");
  std::vector<DocumentedAnswer> answers;
  for (const std::string& line : documented_lines(section)) {
    const PatternMatch cells = whole_match(line, row);
    if (!cells.empty()) answers.push_back({cells[1], cells[2]});
  }
  return answers;
}

// A row of the SQL table, split before its last column.
struct DocumentedSqlRow {
  std::string outcome;
  std::string native;  // the event, the outcome, and the errors of PostgreSQL and MySQL
  std::string oracle;
};

inline std::vector<DocumentedSqlRow> documented_sql_rows() {
  const std::string row(R"((\| [^|]+ \| ([^|]+) \|[^|]*\|[^|]*)\|([^|]*)\|)");
  std::vector<DocumentedSqlRow> rows;
  for (const std::string& line : documented_lines("sql")) {
    const PatternMatch cells = whole_match(line, row);
    if (!cells.empty()) rows.push_back({cells[2], cells[1], cells[3]});
  }
  return rows;
}

// An outcome as a row begins to say it.
inline std::string outcome_words(const Outcome& outcome) {
  switch (outcome.kind) {
    case OutcomeKind::delivered:
      return "delivered";
    case OutcomeKind::duplicate:
      return "duplicate";
    case OutcomeKind::retry:
      return std::string("retry `") + outcome.state + '`';
    case OutcomeKind::hold_lane:
      return std::string("hold the lane `") + outcome.state + '`';
    case OutcomeKind::hold_target:
      return std::string("hold the target `") + outcome.state + '`';
    case OutcomeKind::rejected:
      return "rejected `" + std::string(reason_text(outcome.reason)) + '`';
  }
  return "";
}

// Each number or word that `named` finds in a row's first cell means what the row says. Returns how many there were.
template <typename OutcomeOf>
std::size_t expect_as_documented(const std::string& section, const std::string& named, OutcomeOf outcome_of) {
  std::size_t found = 0;
  for (const DocumentedAnswer& row : documented_answers(section)) {
    for (const PatternMatch& one : all_matches(row.answer, named)) {
      ++found;
      const std::string words = outcome_words(outcome_of(one[0]));
      EXPECT_TRUE(row.outcome.starts_with(words)) << one[0] << " is " << words << ", and not " << row.outcome;
    }
  }
  return found;
}

// The HTTP statuses that a section lists without a condition, with the outcome of the first row that has each.
inline std::map<int, std::string> documented_statuses(const std::string& section) {
  const std::string list(R"((?:^|; )(?:the rest of )?(\d{3}(?:(?:,| to) \d{3})*)(?=;|$))");
  const std::string range(R"((\d{3})(?: to (\d{3}))?)");
  std::map<int, std::string> outcomes;
  for (const DocumentedAnswer& row : documented_answers(section)) {
    for (const PatternMatch& found : all_matches(row.answer, list)) {
      const std::string& statuses = found[1];
      for (const PatternMatch& one : all_matches(statuses, range)) {
        const int last = std::stoi(one[one[2].empty() ? 1 : 2]);
        for (int status = std::stoi(one[1]); status <= last; ++status) outcomes.emplace(status, row.outcome);
      }
    }
  }
  return outcomes;
}

// Each status from 300 to 599 has the outcome in the type's table, else in the shared one, else in the type's last row.
template <typename OutcomeOf>
void expect_statuses_as_documented(const std::string& section, OutcomeOf outcome_of) {
  const std::vector<DocumentedAnswer> own = documented_answers(section);
  ASSERT_TRUE(!own.empty() && own.back().answer.starts_with("any other")) << section;
  std::map<int, std::string> outcomes = documented_statuses(section);
  outcomes.merge(documented_statuses(kSharedHttpStatuses));
  for (int status = 300; status < 600; ++status) {
    const std::string& documented = outcomes.emplace(status, own.back().outcome).first->second;
    const std::string actual = outcome_words(outcome_of(status));
    EXPECT_TRUE(documented.starts_with(actual)) << status << " is " << actual << ", and not " << documented;
  }
}

}  // namespace holdfast
