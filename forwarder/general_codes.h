// The status codes that every type of target can report. Each type adds its own in TargetType::codes.
#pragma once

#include "forwarder/code.h"

namespace holdfast {

inline constexpr Code kGeneralCodes[] = {
    {"unreachable", "connection failed or lost", "check the address, the network and the server", CodeKind::outage},
    {"credentials_refused", "authentication failed", "check the credentials"},
    {"file_unusable", "cannot load a credentials or TLS file", "check the file's content and permissions"},
    {"unreported", "no result was reported for some records", "", CodeKind::outage},
    {"refused", "the target asked for a retry", "", CodeKind::outage},
    {"rejected_unproven", "a record was rejected and none accepted since", "check that the target expects this data"},
    {"no_resources", "the server is out of storage or other resources", "check the server's log and limits"},
    {"in_progress", "the server reports a conflict, or is still storing the record", "", CodeKind::outage},
    {"unknown_error", "unrecognised server error", "see the server's log"},
    {"object_refused", "the store refuses a batched object", "raise its size limit, or shorten prefix"},
    {"plan_not_saved", "cannot save the plan of a batched object", "check the space and permissions of state_dir"},
    {"disk_full", "the target's disk is full", "free some space"},
    {"certificate_refused", "invalid server certificate",
     "check the clock, the certificate's dates and name, and tls_ca"},
    {"pieces_unsupported", "the target cannot join the pieces of a large file",
     "give a raw, uncompressed file or s3 target keep_file_names = true"},
    {"pieces_missing", "a piece of a large file is missing",
     "wait for the device and its sticks, and requeue any quarantined pieces; keep this record, which joins the file"},
    {"pieces_damaged", "the pieces of a large file do not match its digest",
     "drop another copy of the file unless the device still has it, and then discard this record"},
    {"join_in_progress", "the pieces of a large file are being joined", "", CodeKind::outage},
    {"join_failed", "cannot join the pieces of a large file", "check the destination's disk or log"},
    {"query_not_carried", "no target would carry the request's query or method",
     "store it, set relay on the target for a method, or set ignore_query for a query"},
    {"no_time_zone", "the readings have local times, and their zone is unknown", "set time_zone"},
    {"variable_unset", "an environment variable in the target's keys is not set", "set it, and restart the service"},
    {"no_answer", "no response to the request", "check the server and the network", CodeKind::outage},
};

}  // namespace holdfast
