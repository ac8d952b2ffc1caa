// The answer to `status`, `audit` and the listing commands, as JSON: values turned into fields, nothing decided. Pure.
//
// What is in here is what the control socket's group may read: no subject, no key, nothing that was sealed (I7).
#pragma once

#include <functional>

#include "appliance/base/json.h"
#include "appliance/service/status/appliance_status.h"
#include "spool/spool.h"

namespace holdfast {

using TargetNames = std::function<std::string(TargetNumber)>;

// When a payload is given as `payload_text` rather than `payload_base64`.
enum class PayloadForm : std::uint8_t {
  text,     // whenever it is UTF-8
  compact,  // only if it also has no control characters but tabs and line ends; JSON needs six bytes for each
};

Json status_answer(const ApplianceStatus& status);
// The list `attention`. `now` is monotonic.
Json alerts_answer(const std::vector<Alert>& alerts, Nanoseconds now);
Json audit_answer(const AuditReport& report);
Json summary_answer(const RecordSummary& record, const TargetNames& names);
Json quarantined_answer(const QuarantinedRecord& record, const TargetNames& names);
// This one is opened: for root and the service's user only.
Json opened_answer(const OpenedRecord& record, const TargetNames& names, PayloadForm form = PayloadForm::text);

}  // namespace holdfast
