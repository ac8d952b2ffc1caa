#include "forwarder/targets/s3/sigv4.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <vector>

#include "crypto/digest.h"
#include "crypto/secret.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/net/secret_file.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kAlgorithm = "AWS4-HMAC-SHA256";
constexpr std::string_view kTerminator = "aws4_request";
constexpr std::size_t kDay = 8;  // of a date: 20130524

// Without spaces at either end, and one where there are several.
std::string plain_value(std::string_view value) {
  std::string plain;
  for (const char c : value) {
    if (c == ' ' && (plain.empty() || plain.back() == ' ')) continue;
    plain.push_back(c);
  }
  if (plain.ends_with(' ')) plain.pop_back();
  return plain;
}

struct SignedHeaders {
  std::string lines;  // "name:value\n" each
  std::string names;  // "a;b;c"
};

SignedHeaders signed_headers(std::span<const Header> headers) {
  std::vector<std::pair<std::string, std::string_view>> sorted;
  for (const Header& header : headers) sorted.emplace_back(in_lower_case(header.name), header.value);
  std::ranges::stable_sort(sorted, {}, [](const auto& header) -> const std::string& { return header.first; });
  SignedHeaders made;
  for (auto header = sorted.begin(); header != sorted.end(); ++header) {
    const bool repeats = header != sorted.begin() && std::prev(header)->first == header->first;
    if (repeats) {
      made.lines.back() = ',';
    } else {
      if (!made.names.empty()) made.names.push_back(';');
      made.names += header->first;
      made.lines.append(header->first).push_back(':');
    }
    made.lines.append(plain_value(header->second)).push_back('\n');
  }
  return made;
}

std::string sha256_hex(std::string_view text) {
  return to_hex(sha256(as_bytes(text)));
}

}  // namespace

std::string sigv4_date(std::int64_t seconds_since_1970) {
  const std::chrono::sys_seconds time{std::chrono::seconds(seconds_since_1970)};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss clock(time - day);
  return fmt::format("{:04}{:02}{:02}T{:02}{:02}{:02}Z", static_cast<int>(date.year()),
                     static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()), clock.hours().count(),
                     clock.minutes().count(), clock.seconds().count());
}

void SigV4Signer::forget() {
  wipe_secret(secret_);
  wipe(key_);
}

void SigV4Signer::make_key(std::string_view secret, std::string_view day) {
  forget();
  secret_ = secret;
  day_ = day;
  std::string first = "AWS4" + secret_;
  key_ = hmac_sha256(as_bytes(first), as_bytes(day));
  wipe_secret(first);
  for (const std::string_view part : {std::string_view(scope_.region), std::string_view(scope_.service), kTerminator})
    key_ = hmac_sha256(key_, as_bytes(part));
}

std::string SigV4Signer::authorization(std::string_view access_key, std::string_view secret, std::string_view date,
                                       const SigV4Request& request) {
  const SignedHeaders headers = signed_headers(request.headers);
  const std::string canonical = fmt::format("{}\n{}\n{}\n{}\n{}\n{}", request.method, request.path, request.query,
                                            headers.lines, headers.names, request.payload_sha256);
  const std::string_view day = date.substr(0, kDay);
  if (day_ != day || secret_ != secret) make_key(secret, day);
  const std::string place = fmt::format("{}/{}/{}/{}", day, scope_.region, scope_.service, kTerminator);
  const std::string text = fmt::format("{}\n{}\n{}\n{}", kAlgorithm, date, place, sha256_hex(canonical));
  return fmt::format("{} Credential={}/{},SignedHeaders={},Signature={}", kAlgorithm, access_key, place, headers.names,
                     to_hex(hmac_sha256(key_, as_bytes(text))));
}

std::string sigv4_encoded_path(std::string_view path) {
  return hex_escaped(path, '%', [](char c, std::size_t) { return is_alphanumeric_or(c, "-._~/"); });
}

}  // namespace holdfast
