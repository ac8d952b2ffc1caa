// The rows of docs/targets/, so that a row that says something else than the code fails a test.
#pragma once

#include <gtest/gtest.h>

#include <fstream>
#include <regex>
#include <string>
#include <vector>

#include "forwarder/outcome.h"
#include "tests/support/paths.h"

namespace holdfast {

struct DocumentedAnswer {
  std::string answer;   // the first cell
  std::string outcome;  // the second, like "hold the lane `no_stream`"
};

// Of the tables of one target's section.
inline std::vector<DocumentedAnswer> documented_answers(const std::string& section) {
  std::ifstream file(source_dir() + "/docs/targets/" + section + ".md");
  const std::regex row(R"(\| (.+?) \| (.+?) \|.*)");
  std::vector<DocumentedAnswer> answers;
  bool inside = false;
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with("## ")) inside = line == "## Responses";
    std::smatch cells;
    if (inside && std::regex_match(line, cells, row)) answers.push_back({cells[1], cells[2]});
  }
  return answers;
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
std::size_t expect_as_documented(const std::string& section, const std::regex& named, OutcomeOf outcome_of) {
  std::size_t found = 0;
  for (const DocumentedAnswer& row : documented_answers(section)) {
    for (auto one = std::sregex_iterator(row.answer.begin(), row.answer.end(), named); one != std::sregex_iterator();
         ++one, ++found) {
      const std::string words = outcome_words(outcome_of(one->str()));
      EXPECT_TRUE(row.outcome.starts_with(words)) << one->str() << " is " << words << ", and not " << row.outcome;
    }
  }
  return found;
}

}  // namespace holdfast
