#include "appliance/base/http/request_head.h"

#include <algorithm>
#include <optional>

#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr char kTlsHandshakeRecord = 0x16;

bool is_method_character(char c) {
  return (ascii_lower(c) >= 'a' && ascii_lower(c) <= 'z') || c == '-' || c == '_';
}

std::string_view without_outer_spaces(std::string_view text) {
  while (text.starts_with(' ')) text.remove_prefix(1);
  while (text.ends_with(' ')) text.remove_suffix(1);
  return text;
}

void append_origin_form(std::string& out, std::string_view target) {
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!equal_ignoring_case(target.substr(0, scheme.size()), scheme)) continue;
    target.remove_prefix(std::min(target.size(), target.find_first_of("/?", scheme.size())));
    if (!target.starts_with('/')) out += '/';
  }
  while (target.find(' ') != std::string_view::npos) out.append(take_until(target, " ")).append("%20");
  out += target;
}

// A line without a version is refused: a line break inside a query would otherwise cut a reading short unnoticed.
std::optional<std::string> strict_request_line(std::string_view line) {
  constexpr std::string_view kMajorVersion = "HTTP/1.";
  line = without_outer_spaces(line);
  const std::size_t first_space = line.find(' '), last_space = line.rfind(' ');
  if (first_space == last_space) return std::nullopt;
  const std::string_view method = line.substr(0, first_space), version = line.substr(last_space + 1);
  const std::string_view target = without_outer_spaces(line.substr(first_space, last_space - first_space));
  if (!std::ranges::all_of(method, is_method_character) || target.empty() ||
      version.size() != kMajorVersion.size() + 1 || !version.starts_with(kMajorVersion) || version.back() < '0' ||
      version.back() > '9')
    return std::nullopt;
  std::string strict;
  strict.reserve(line.size());
  strict.append(method).append(" ");
  append_origin_form(strict, target);
  strict += version.back() == '0' ? " HTTP/1.0" : " HTTP/1.1";
  return strict;
}

}  // namespace

std::size_t RequestHead::add(std::string_view input) {
  if (received_ == 0 && !input.empty() && !is_method_character(input.front()))
    state_ = input.front() == kTlsHandshakeRecord ? State::tls : State::malformed;
  std::size_t used = 0;
  while (state_ == State::incomplete && used < input.size()) {
    const std::string_view rest = input.substr(used, max_bytes_ + 1 - received_);
    const std::string_view line = rest.substr(0, rest.find('\n'));
    const bool ended = line.size() < rest.size();
    const std::size_t size = line.size() + (ended ? 1 : 0);
    text_ += line;
    used += size;
    received_ += size;
    if (received_ > max_bytes_) {
      state_ = State::too_large;
    } else if (ended) {
      end_line();
    }
  }
  return used;
}

void RequestHead::end_line() {
  while (text_.size() > line_begin_ && text_.back() == '\r') text_.pop_back();
  if (line_begin_ == 0) {
    const auto strict = strict_request_line(text_);
    if (!strict) {
      state_ = State::malformed;
      return;
    }
    text_ = *strict;
  }
  if (text_.size() == line_begin_) state_ = State::complete;
  text_ += "\r\n";
  line_begin_ = text_.size();
  if (text_.size() > max_bytes_) state_ = State::too_large;
}

void RequestHead::clear() {
  state_ = State::incomplete;
  text_.clear();
  line_begin_ = received_ = 0;
}

bool RequestHead::carries_data() const {
  const std::string_view line = text().substr(0, text_.find('\n'));
  const std::string_view method = line.substr(0, line.find(' '));
  return equal_ignoring_case(method, "POST") || equal_ignoring_case(method, "PUT") ||
         equal_ignoring_case(method, "PATCH") || (method == "GET" && line.find('?') != std::string_view::npos);
}

std::size_t leading_line_ends(std::string_view input) {
  return std::min(input.size(), input.find_first_not_of("\r\n"));
}

bool starts_like_request(std::string_view input) {
  const std::size_t space = input.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ");
  if (space == 0 || space == std::string_view::npos) return false;
  return input.substr(space).starts_with(" /") || input.substr(space).starts_with(" http");
}

bool has_bare_line_feed(std::string_view input) {
  for (std::size_t at = input.find('\n'); at != std::string_view::npos; at = input.find('\n', at + 1)) {
    if (at == 0 || input[at - 1] != '\r') return true;
  }
  return false;
}

}  // namespace holdfast
