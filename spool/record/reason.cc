#include "spool/record/reason.h"

#include <array>
#include <utility>

namespace holdfast {
namespace {

// Every number that reason_text knows; tests/spool/record/reason_test.cc walks all 65536.
constexpr auto kReasons = std::to_array<std::pair<Reason, std::string_view>>({
    {Reason::none, "none"},
    {Reason::no_identity, "no_identity"},
    {Reason::no_route, "no_route"},
    {Reason::too_large, "too_large"},
    {Reason::undecodable_headers, "undecodable_headers"},
    {Reason::payload_omitted, "payload_omitted"},
    {Reason::not_json, "not_json"},
    {Reason::field_missing, "field_missing"},
    {Reason::field_null, "field_null"},
    {Reason::field_object, "field_object"},
    {Reason::field_array, "field_array"},
    {Reason::field_empty, "field_empty"},
    {Reason::identity_too_long, "identity_too_long"},
    {Reason::field_absurd_number, "field_absurd_number"},
    {Reason::field_repeated, "field_repeated"},
    {Reason::no_provenance, "no_provenance"},
    {Reason::bad_row, "bad_row"},
    {Reason::conflict, "conflict"},
    {Reason::duplicate_record, "duplicate_record"},
    {Reason::duplicate, "duplicate"},
    {Reason::damaged, "damaged"},
    {Reason::unopenable, "unopenable"},
    {Reason::undecodable, "undecodable"},
    {Reason::unfiled, "unfiled"},
    {Reason::rejected, "rejected"},
    {Reason::oversize, "oversize"},
    {Reason::unencodable, "unencodable"},
    {Reason::exists_otherwise, "exists_otherwise"},
    {Reason::partly_stored, "partly_stored"},
    {Reason::bad_time, "bad_time"},
    {Reason::discarded, "discarded"},
    {Reason::expired, "expired"},
});

}  // namespace

std::string_view reason_text(Reason reason) {
  for (const auto& [known, name] : kReasons) {
    if (known == reason) return name;
  }
  return "unknown";  // a number from a newer program
}

std::optional<Reason> reason_from_text(std::string_view text) {
  for (const auto& [reason, name] : kReasons) {
    if (name == text) return reason;
  }
  return std::nullopt;
}

}  // namespace holdfast
