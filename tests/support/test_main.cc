// The entry point of the test executables, each of which holds several test files (tests/groups.cmake).
//
// Called as MODULE_NAME_test, it runs the cases of that file. These options narrow GoogleTest's own filter:
//
//     --program=MODULE_NAME_test   also run the cases of this file
//     --only=PATTERN               run only the cases that match one of these patterns
//     --except=PATTERN             leave out the cases that match
//     --sample                     in a suite with parameters, run each case and each value once, not every pair
//
// A program or pattern that matches no case aborts the run, so that a renamed case cannot drop out of a list.
#include <fnmatch.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace holdfast {
namespace {

// Not an exit status, which a mutant's test would take for success.
[[noreturn]] void abort_selection(const std::string& reason) {
  std::cerr << "cannot select the test cases: " << reason << '\n';
  std::abort();
}

// Shell patterns that remember whether they have matched.
class CasePatterns {
 public:
  void add(const std::string& pattern) {
    patterns_.push_back(pattern);
    unused_.insert(pattern);
  }
  bool empty() const { return patterns_.empty(); }
  bool match(const std::string& name) {
    bool matched = false;
    for (const std::string& pattern : patterns_) {
      if (::fnmatch(pattern.c_str(), name.c_str(), 0) != 0) continue;
      unused_.erase(pattern);
      matched = true;
    }
    return matched;
  }
  void require_all_used() const {
    if (!unused_.empty()) abort_selection(*unused_.begin() + " matches nothing; correct the list that names it");
  }

 private:
  std::vector<std::string> patterns_;
  std::set<std::string> unused_;
};

struct CaseSelection {
  CasePatterns programs, only, except;
  bool samples = false;
};

std::string last_path_part(const std::string& path) {
  return path.substr(path.rfind('/') + 1);
}

CaseSelection read_selection(std::span<char*> arguments) {
  CaseSelection selection;
  if (const std::string name = last_path_part(arguments[0]); name.ends_with("_test")) selection.programs.add(name);
  for (const std::string argument : arguments.subspan(1)) {
    const std::string value = argument.substr(argument.find('=') + 1);
    if (argument.starts_with("--program=")) selection.programs.add(value);
    if (argument.starts_with("--only=")) selection.only.add(value);
    if (argument.starts_with("--except=")) selection.except.add(value);
    if (argument == "--sample") selection.samples = true;
  }
  return selection;
}

std::string program_of(const testing::TestInfo& test) {
  std::string file = test.file();
  if (!file.ends_with("_test.cc")) abort_selection(file + " defines a case; move it to a file named *_test.cc");
  file.erase(file.rfind('.')).erase(0, file.find('/', file.rfind("tests/")) + 1);
  const std::size_t slash = file.find('/');
  return slash == std::string::npos ? file : file.substr(0, slash) + '_' + last_path_part(file);
}

// A suite with parameters is a table of cases and values, listed case by case. Its sample is the diagonal, which wraps
// around until it has met every case and every value.
bool is_in_sample(const testing::TestSuite& suite, int index) {
  const auto case_at = [&](int place) {
    const std::string_view name = suite.GetTestInfo(place)->name();
    return name.substr(0, name.find('/'));
  };
  int values = 1;
  while (values < suite.total_test_count() && case_at(values) == case_at(0)) ++values;
  const int cases = suite.total_test_count() / values, row = index / values, column = index % values;
  return row % values == column || column % cases == row;
}

// The full names of the cases that are not selected, each after a colon.
std::string excluded_cases(CaseSelection selection) {
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  std::string excluded;
  for (int suite_index = 0; suite_index < all.total_test_suite_count(); ++suite_index) {
    const testing::TestSuite& suite = *all.GetTestSuite(suite_index);
    for (int index = 0; index < suite.total_test_count(); ++index) {
      const testing::TestInfo& test = *suite.GetTestInfo(index);
      const std::string program = program_of(test), name = std::string(suite.name()) + '.' + test.name();
      if (program != program_of(*suite.GetTestInfo(0)))
        abort_selection(name + " is in a suite that another file of its group has too; rename the newer suite");
      if (selection.programs.empty() || selection.programs.match(program)) {
        const bool wanted = selection.only.empty() || selection.only.match(name);
        if (!selection.except.match(name) && wanted && (!selection.samples || is_in_sample(suite, index))) continue;
      }
      excluded += ':' + name;
    }
  }
  for (const CasePatterns* patterns : {&selection.programs, &selection.only, &selection.except})
    patterns->require_all_used();
  return excluded;
}

// GoogleTest prints its filter after applying it. This keeps the long list of exclusions out of the output.
class FilterRestorer : public testing::EmptyTestEventListener {
 public:
  explicit FilterRestorer(std::string filter) : filter_(std::move(filter)) {}
  void OnTestProgramStart(const testing::UnitTest& /*tests*/) override { GTEST_FLAG_SET(filter, filter_); }

 private:
  std::string filter_;
};

}  // namespace
}  // namespace holdfast

int main(int count, char** arguments) {
  testing::InitGoogleTest(&count, arguments);
  const std::string filter = GTEST_FLAG_GET(filter);
  const std::string excluded = holdfast::excluded_cases(holdfast::read_selection({arguments, arguments + count}));
  GTEST_FLAG_SET(filter, filter + (filter.find('-') == std::string::npos ? "-" : "") + excluded);
  testing::UnitTest::GetInstance()->listeners().Append(new holdfast::FilterRestorer(filter));
  return RUN_ALL_TESTS();
}
