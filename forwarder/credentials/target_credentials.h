// Keeps credentials from targets that do not pass a request on, and out of the text of a target's response.
//
// Threads: any.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "forwarder/target_type.h"

namespace holdfast {

// A second base class for the TargetFactory of a type that can repeat a producer's request.
class RepeatsRequests {
 public:
  virtual ~RepeatsRequests() = default;
  // Whether its URL has the producer's whole query.
  virtual bool passes_query() const = 0;
  // The secrets that are in its configuration, and not in files of their own.
  virtual std::vector<std::string> configured_secrets() const = 0;
};

// If not, the caller uses remove_query_credentials() before the target sees a record. A gateway gets them, because its
// own targets may need them.
bool gets_query_credentials(const TargetFactory& factory);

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
