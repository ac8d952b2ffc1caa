// The `on_existing` key of the target types that store one value per key, and the outcome that it implies. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "forwarder/outcome.h"

namespace holdfast {

class ConfigTable;

// What happens to a record whose key already holds other content.
enum class OnExisting : std::uint8_t {
  fail,     // the stored value stays, and the record is rejected
  skip,     // the stored value stays, and the record counts as a duplicate
  replace,  // the record overwrites the stored value
};

// `policy` keeps its value if the key is absent.
void read_on_existing(ConfigTable& in, OnExisting& policy, std::string_view key = "on_existing");

// For a record whose key was in use. With `replace`, the caller must have stored the record. Pass false for
// `same_content` if the stored value was not compared. A skipped record is a duplicate with Reason::discarded, which
// keeps it out of the quarantine (D16).
Outcome outcome_of_existing(OnExisting policy, bool same_content);

}  // namespace holdfast
