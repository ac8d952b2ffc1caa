// What a target would do with one record, for `holdfast preview`. It must hold no secret.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "forwarder/outcome.h"
#include "spool/record/envelope.h"

namespace holdfast {

struct PreviewCell {
  std::string column;
  std::optional<std::string> value{};  // the text that the database gets; nothing is NULL
  std::string why_null{};
};
using PreviewRow = std::vector<PreviewCell>;

struct PreviewRequest {
  std::string method, url;
  std::vector<Header> headers;
  Bytes body;  // before the target's compression
};

// A type sets `failure`, or else one of `rows`, `object`, `request` and `destination`.
struct TargetPreview {
  std::optional<Outcome> failure{};  // a rejection or a hold
  std::string table{};
  std::optional<std::vector<PreviewRow>> rows{};
  std::string object{};  // its name, within the bucket or directory
  std::optional<PreviewRequest> request{};
  std::string destination{};
  std::string note{};  // what may be different in a real delivery
};

// For a target that stores named objects. An empty name means that the record's path is refused.
inline TargetPreview preview_of_object(const std::string& name) {
  if (name.empty()) return {.failure = rejected(Reason::unencodable, "the record's path gives no valid name")};
  return {.object = name};
}

}  // namespace holdfast
