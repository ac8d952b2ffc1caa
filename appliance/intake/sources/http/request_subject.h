// A request's target, which is its path and query as they were sent, and the subject that the source's `subject`
// template makes of it. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/encoding/percent_decoding.h"
#include "spool/base/result.h"

namespace holdfast {

// Without its "?"; empty if there is none.
std::string_view query_of(std::string_view target);

// Removes each query parameter called `name`, and the "?" if nothing else is left. Returns their values, decoded if
// possible. The other parameters keep their spelling and order. An empty `name` matches nothing.
std::vector<std::string> take_parameter(std::string& target, std::string_view name);

class RequestSubject {
 public:
  // A subject with at most one "{path}", such as "plant.{path}".
  static std::optional<RequestSubject> parse(std::string_view text);

  // `path` is percent-encoded. `root` stands in for a path without segments. The error is for the client.
  // With `any_path`, it also stands in for a path that makes no valid subject, unless that has a dot segment.
  Result<std::string> of_path(std::string_view path, std::string_view root, bool any_path = false) const;
  // A path that gives this subject, if there is one.
  std::optional<std::string> path_for(std::string_view subject) const;
  // A pattern that matches every subject that can result.
  std::string pattern() const;

 private:
  std::string prefix_, suffix_;
  bool uses_path_ = true;
};

// Whether `path` is "/" and the subject with slashes for dots, which is what targets assume without Holdfast-Path.
bool subject_implies_path(std::string_view subject, std::string_view path);

}  // namespace holdfast
