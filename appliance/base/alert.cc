#include "appliance/base/alert.h"

namespace holdfast {
namespace {

std::string with_full_stop(std::string_view clause) {
  const bool is_complete = clause.empty() || clause.ends_with('.') || clause.ends_with('?');
  return std::string(clause) + (is_complete ? "" : ".");
}

}  // namespace

std::string as_sentence(std::string_view clause) {
  std::string sentence = with_full_stop(clause);
  const std::string_view word = clause.substr(0, clause.find(' '));
  const bool is_name = word.find_first_of("._-0123456789") != std::string_view::npos || word.starts_with("holdfast");
  if (!is_name && word >= "a" && word < "{") sentence[0] = static_cast<char>(sentence[0] - 'a' + 'A');
  return sentence;
}

std::string Alert::text() const {
  std::string sentences = with_full_stop(problem);
  if (!safety.empty()) sentences += ' ' + as_sentence(safety);
  if (!action.empty()) sentences += ' ' + as_sentence(action);
  return sentences;
}

std::string Alert::logged_text() const {
  return logged_problem.empty() ? text() : with_full_stop(logged_problem) + ' ' + as_sentence(action);
}

}  // namespace holdfast
