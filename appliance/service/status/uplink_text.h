// Describes uplinks in the same words for `status`, `uplink`, `sync` and the status page. The input is the JSON of
// uplink_answer.h. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "appliance/base/json.h"

namespace holdfast {

// In decimal units, as providers bill: "300 MB", "1.25 GB".
std::string billed_bytes_text(std::uint64_t bytes);

// Rounded up, as an argument for `uplink open --bytes`: "235kB".
std::string needed_bytes_text(std::uint64_t bytes);

// "closed until 2026-09-21 22:00 CEST (7 h 46 min): outside its hours".
std::string uplink_condition_text(const Json& uplink);
// Its budget, renewal, rate and backlog, one per entry.
std::vector<std::string> uplink_detail_texts(const Json& uplink);
// What lets it send more: "run `holdfast uplink open sat`".
std::string uplink_remedy_text(const Json& uplink);

// Why a target waits, without a subject: "waits for uplink sat to open". Empty if it does not wait.
std::string link_wait_text(const Json& link);
// The progress of records that are on their way in parts.
std::string transfers_text(std::uint64_t records, std::uint64_t bytes, std::uint64_t arrived_bytes);

// Whether the target gathers some records while others are on a stick. `response` is to `status` or `backlog`.
bool gathers_beside_stick(const Json& target, const Json& response);

}  // namespace holdfast
