// Keeps credentials out of the text of a target's response.
//
// Threads: any.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "forwarder/target_type.h"

namespace holdfast {

// Replaces the secret with ***, also its parts, its beginning and its usual encodings. The secret may be the value of a
// header, a login or a whole file. A part of under four characters stays.
void mask_secret(std::string& text, std::string_view secret);
// Likewise for the credentials in a record's headers and query.
void mask_record_credentials(std::string& text, const Envelope& envelope);

// What the target logs in with. It reads the login files, and skips those that it cannot read.
std::vector<std::string> secrets_of_target(const TargetConfig& target);
// A server may quote the login that it refuses, whether that is the target's or the record's.
void mask_response(std::string& text, const TargetConfig& target, const Envelope& envelope);

}  // namespace holdfast
