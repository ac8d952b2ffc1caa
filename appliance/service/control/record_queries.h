// The commands that read records: list, show, verify and export. They change nothing. Errors as in commands.h.
//
// All but `show` return one page. Its `next` is the argument `after` of the following call, and 0 at the end.
// With the argument `kept`, all but `verify` read delivered records in place of queued ones.
#pragma once

#include "appliance/service/control/commands.h"

namespace holdfast {

// An export page ends with the record that brings it to this size, which bounds the memory of both processes.
inline constexpr std::uint64_t kExportPageBytes = std::uint64_t{1} << 20;

// Refuses a subject filter, which would reveal subjects to users who may not decrypt (I7).
Result<Json> list_records(const Premises& premises, const Json& arguments, SpoolArea place);
// The same, with any filter. Rows also have `subject` and `target_said`, as far as a page may decrypt.
Result<Json> search_records(const Premises& premises, const Json& arguments, SpoolArea place);
Result<Json> show_record(const Premises& premises, const Json& arguments, SpoolArea place);
// Pass the first page's `through` with the later calls, so that the export ends even while records keep arriving.
Result<Json> export_records(const Premises& premises, const Json& arguments, SpoolArea place);
Result<Json> verify_records(const Premises& premises, const Json& arguments);

// Removes the credentials of the request's query from a record that is about to be shown, and masks them in its key.
void hide_query_credentials(RecordBody& body);

// The argument `through`, or else the highest sequence that a record can have now.
Sequence through_of(const Json& arguments, const Spool& spool);

}  // namespace holdfast
