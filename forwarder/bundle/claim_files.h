// Makes a device's claim from its files. Errors are those of key_files.h.
#pragma once

#include <optional>
#include <string>

#include "forwarder/bundle/claim.h"
#include "spool/base/result.h"

namespace holdfast {

// A device's enrolment token, if it has one, is in the file of this name beside the gateway's public key.
inline constexpr const char* kEnrolmentTokenFile = "enrolment.token";
std::string enrolment_token_path(const std::string& gateway_key);

// Empty if the file does not exist.
Result<std::optional<EnrolmentToken>> read_enrolment_token(const std::string& path);

// An unusable token is left out, so that the device can still be accepted by its fingerprint.
Result<Bytes> claim_of_device(const std::string& key_file, const std::string& gateway_key, const std::string& site);

}  // namespace holdfast
