// A URL with variables, such as "https://host/{site}{path}{query}". Pure.
//
// {path} and {query} are those of the producer's request (producer_request.h). The other variables are those of
// SubjectTemplate, percent-encoded. No value can change the scheme, host or port, leave the path that precedes it, or
// end the request line.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "forwarder/clients/subject_template.h"

namespace holdfast {

// The text before the first variable. For a valid template, that is a URL on the same server.
std::string_view url_before_variables(std::string_view text);

class UrlTemplate {
 public:
  // Checks only the variables and their places. The caller checks example() as it would any URL.
  static Result<UrlTemplate> parse(std::string_view text);

  // `path` then replaces all that follows the host for a record without a producer's query, and for one whose path
  // `may_pass` refuses. It may have a query.
  void set_default_path(std::string path, bool (*may_pass)(std::string_view) = nullptr) {
    default_path_ = std::move(path);
    may_pass_ = may_pass;
  }
  bool takes_default_path(const Envelope& envelope) const;

  // The URL with a letter for each variable.
  std::string example() const;
  // Nothing if a variable has no value in this record, or if the path would have a dot segment.
  std::optional<std::string> expand(const Delivery& delivery, const std::string& site) const;

  bool has_variables() const { return has_variables_; }
  bool ends_in_producer_path() const { return !path_.empty() && path_.back().is_path; }
  // Whether it passes on the whole query.
  bool has_query_variable() const { return has_query_variable_ && !filters_query_; }
  // Whether it has a variable besides {query}.
  bool varies_without_query() const;
  // Whether another record with this one's site and subject can have a different URL.
  bool varies_within_subject(const Envelope& envelope) const;
  // Whether each parameter of a producer's query is passed on, or is in the URL's own query anyway.
  bool covers_query(std::string_view query) const;

 private:
  struct Part {
    std::string text;  // before the variable
    bool is_path = false;
    std::optional<SubjectTemplate> variable = {};
  };
  using Parts = std::vector<Part>;
  Result<void> parse_parts(std::string_view text, Parts& into);

  std::string origin_;  // the whole URL if it has no variables
  Parts path_, query_;  // without the '?' and {query}
  std::string own_query_, default_path_;
  bool filters_query_ = false;  // the variable is {reading_query}
  bool (*may_pass_)(std::string_view) = nullptr;
  bool has_variables_ = false, has_path_variable_ = false, has_query_variable_ = false, has_key_variable_ = false;
};

}  // namespace holdfast
