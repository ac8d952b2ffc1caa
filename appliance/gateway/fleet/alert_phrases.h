// Status codes and quarantine reasons in plain words, for the gateway's page. Pure.
#pragma once

#include <string>
#include <string_view>

#include "appliance/base/alert.h"

namespace holdfast {

// "slow_disk" becomes "slow disk".
std::string code_in_words(std::string_view code);
// A clause about a device that reports this alert: "its disk is slow".
std::string device_alert_phrase(std::string_view code);
// Whether the gateway itself gives this code, and not one of its targets.
bool is_gateway_code(std::string_view code);
// The cause and the remedy of a code with which a gateway refuses or holds records, for the gateway's operator.
Alert explain_refusal(std::string_view code);

}  // namespace holdfast
