#include "appliance/intake/sources/http/request_subject.h"

#include <algorithm>

#include "crypto/text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/settings/rules.h"
#include "spool/base/byte_scan.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

constexpr std::string_view kPathVariable = "{path}";

// "/pump/7" becomes "pump.7". Nothing if an escape is invalid.
std::optional<std::string> dotted(std::string_view path) {
  path.remove_prefix(1);
  if (path.ends_with('/')) path.remove_suffix(1);
  std::string text(path);
  std::ranges::replace(text, '/', '.');
  if (text.find('%') == std::string::npos) return text;
  return percent_decoded(text);
}

// Without empty tokens, and with %20 for each space.
std::string tidied(std::string_view tokens) {
  std::string text;
  for (const char c : tokens) {
    if (c == ' ') {
      text += "%20";
    } else if (c != '.' || (!text.empty() && text.back() != '.')) {
      text += c;
    }
  }
  if (text.ends_with('.')) text.pop_back();
  return text;
}

// To a server, "/a/../b" is "/b". It must not become the subject a.b.
bool has_dot_segment(std::string_view path) {
  const std::string text = percent_decoded(path).value_or("") + '/';
  return text.find("/./") != std::string::npos || text.find("/../") != std::string::npos;
}

// Null if a producer may use the subject.
const char* subject_fault(std::string_view subject) {
  if (subject.size() > kMaxSubject) return "the subject would exceed 1024 bytes; shorten the path";
  if (any_byte(subject, [](std::uint8_t c) { return c == '*' || c == '>'; }))
    return "the path must not contain the wildcards * and >";
  if (subject.starts_with('$') || subject.starts_with("_INBOX"))
    return "subjects that start with $ or _INBOX are reserved by NATS; choose another path";
  if (!valid_subject(subject) || !is_utf8(subject))
    return "the path must be like /pump/7: UTF-8, with no control character and no . or .. segment";
  return nullptr;
}

}  // namespace

std::string_view query_of(std::string_view target) {
  const std::size_t mark = target.find('?');
  return mark == std::string_view::npos ? std::string_view() : target.substr(mark + 1);
}

std::vector<std::string> take_parameter(std::string& target, std::string_view name) {
  std::vector<std::string> values;
  const std::string_view query = query_of(target);
  if (name.empty() || query.empty()) return values;
  std::string kept = target.substr(0, target.find('?'));
  char separator = '?';
  for (std::size_t start = 0; start <= query.size();) {
    const std::string_view parameter = query.substr(start, query.find('&', start) - start);
    start += parameter.size() + 1;
    const std::string_view spelled = parameter.substr(0, parameter.find('='));
    if (percent_decoded(spelled) == name) {
      const std::string_view value = parameter.substr(std::min(parameter.size(), spelled.size() + 1));
      values.push_back(percent_decoded(value).value_or(std::string(value)));
    } else {
      kept.append(1, separator).append(parameter);
      separator = '&';
    }
  }
  target = std::move(kept);
  return values;
}

std::optional<RequestSubject> RequestSubject::parse(std::string_view text) {
  RequestSubject made;
  const std::size_t at = text.find(kPathVariable);
  made.uses_path_ = at != std::string_view::npos;
  made.prefix_ = text.substr(0, at);
  if (made.uses_path_) made.suffix_ = text.substr(at + kPathVariable.size());
  if ((made.prefix_ + made.suffix_).find_first_of("{}") != std::string::npos || !made.of_path("/a", ""))
    return std::nullopt;
  return made;
}

Result<std::string> RequestSubject::of_path(std::string_view path, std::string_view root, bool any_path) const {
  const auto middle = path.starts_with('/') ? dotted(path) : std::nullopt;
  if (!middle) return Error{ErrorKind::invalid, "the path must start with /, and % must be followed by two hex digits"};
  std::string subject = prefix_;
  if (uses_path_) subject.append(*middle).append(suffix_);
  if (subject_fault(subject) == nullptr) return subject;
  if (uses_path_ && !valid_subject(subject) && !has_dot_segment(path)) {
    const std::string tokens = tidied(*middle);
    subject = prefix_ + (tokens.empty() ? std::string(root) : tokens) + suffix_;
  }
  if (any_path && subject_fault(subject) != nullptr && !has_dot_segment(path))
    subject = prefix_ + std::string(root) + suffix_;
  if (const char* fault = subject_fault(subject))
    return Error{ErrorKind::invalid, std::string(fault) + "; a source with a fixed `subject` accepts any path"};
  return subject;
}

std::optional<std::string> RequestSubject::path_for(std::string_view subject) const {
  if (!uses_path_) return subject == prefix_ ? std::optional<std::string>("/") : std::nullopt;
  const std::size_t fixed = prefix_.size() + suffix_.size();
  if (subject.size() <= fixed || !subject.starts_with(prefix_) || !subject.ends_with(suffix_)) return std::nullopt;
  const auto is_plain = [](char c, std::size_t) { return is_alphanumeric_or(c, "-_."); };
  std::string path = '/' + hex_escaped(subject.substr(prefix_.size(), subject.size() - fixed), '%', is_plain);
  std::ranges::replace(path, '.', '/');
  return path;
}

std::string RequestSubject::pattern() const {
  if (!uses_path_) return prefix_;
  const std::size_t dot = prefix_.rfind('.');
  return dot == std::string::npos ? ">" : prefix_.substr(0, dot + 1) + '>';
}

bool subject_implies_path(std::string_view subject, std::string_view path) {
  const auto same = [](char in_subject, char in_path) { return in_path == (in_subject == '.' ? '/' : in_subject); };
  return path.starts_with('/') && std::ranges::equal(subject, path.substr(1), same);
}

}  // namespace holdfast
