#include "forwarder/clients/http/url_template.h"

#include <algorithm>
#include <utility>

#include "forwarder/encoding/hex_escape.h"
#include "forwarder/producer_request.h"
#include "spool/base/ascii.h"
#include "spool/record/identity.h"

namespace holdfast {
namespace {

constexpr std::string_view kPathVariable = "{path}", kQueryVariable = "{query}";
constexpr std::string_view kReadingQueryVariable = "{reading_query}";

Error invalid_template(const char* cause) {
  return {ErrorKind::invalid, cause};
}

// For text that is already part of a URL, and stays as the producer wrote it wherever that is safe.
std::string escaped_delimiters(std::string_view text, std::string_view delimiters) {
  return hex_escaped(text, '%', [delimiters](char c, std::size_t) {
    return c > 0x20 && c < 0x7f && delimiters.find(c) == std::string_view::npos;
  });
}

// Also decodes what the decoding produces, as a chain of proxies may: "%252e" becomes ".".
std::string fully_decoded(std::string_view text) {
  std::string decoded;
  for (const char c : text) {
    decoded.push_back(c);
    while (decoded.size() >= 3 && decoded[decoded.size() - 3] == '%') {
      std::uint8_t byte = 0;
      if (!read_hex(std::string_view(decoded).substr(decoded.size() - 2), {&byte, 1})) break;
      decoded.resize(decoded.size() - 3);
      decoded.push_back(static_cast<char>(byte));
    }
  }
  return decoded;
}

// Some servers take a backslash for a slash, and some ignore a segment's blanks or what follows a ';', '?', '#' or NUL.
bool has_dot_segment(std::string_view path) {
  constexpr std::string_view kEndsOfName(";?#\0", 4);
  const std::string decoded = fully_decoded(path);
  for (std::size_t begin = 0; begin < decoded.size();) {
    const std::size_t end = std::min(decoded.find_first_of("/\\", begin), decoded.size());
    std::string segment = decoded.substr(begin, end - begin);
    segment.resize(std::min(segment.find_first_of(kEndsOfName), segment.size()));
    std::erase_if(segment, [](unsigned char c) { return c <= ' '; });
    if (segment == "." || segment == "..") return true;
    begin = end + 1;
  }
  return false;
}

std::vector<std::string_view> parameters_of(std::string_view query) {
  std::vector<std::string_view> parameters;
  while (!query.empty()) {
    if (const std::string_view parameter = take_until(query, "&"); !parameter.empty()) parameters.push_back(parameter);
  }
  return parameters;
}

// With exactly one slash at the joint. A path that begins with two would name a host to some servers.
void append_producer_path(std::string& path, std::string_view producer) {
  if (!path.ends_with('/')) path.push_back('/');
  producer.remove_prefix(std::min(producer.find_first_not_of('/'), producer.size()));
  path += escaped_delimiters(producer, "#?\\");
}

}  // namespace

std::string_view url_before_variables(std::string_view text) {
  return text.substr(0, text.find('{'));
}

Result<void> UrlTemplate::parse_parts(std::string_view text, Parts& into) {
  while (!text.empty()) {
    Part& part = into.emplace_back(Part{std::string(url_before_variables(text))});
    text.remove_prefix(part.text.size());
    if (text.empty()) break;
    const std::string_view name = text.substr(0, text.find('}') + 1);  // empty if the brace stays open
    part.is_path = name == kPathVariable;
    part.variable = SubjectTemplate::parse(name);
    if (name == kQueryVariable) return invalid_template("has {query} twice; keep one");
    if (!part.is_path && !part.variable)
      return invalid_template(
          "has an unknown variable; use {path}, {query}, {site}, {subject}, {stream}, {key} or {1} to {99}");
    has_path_variable_ |= part.is_path;
    has_key_variable_ |= name == "{key}";
    text.remove_prefix(name.size());
  }
  return {};
}

Result<UrlTemplate> UrlTemplate::parse(std::string_view text) {
  UrlTemplate made;
  std::string plain(text);
  if (const std::size_t at = plain.find(kReadingQueryVariable); at != std::string::npos) {
    made.filters_query_ = true;
    text = plain.replace(at, kReadingQueryVariable.size(), kQueryVariable);
  }
  made.has_variables_ = url_before_variables(text).size() < text.size();
  if (!made.has_variables_) {
    made.origin_ = text;
    if (const std::size_t mark = text.find('?'); mark != std::string_view::npos)
      made.own_query_ = text.substr(mark + 1);
    return made;
  }
  const std::size_t scheme = url_before_variables(text).find("://");
  if (scheme == std::string_view::npos)
    return invalid_template("must begin with a scheme and a host, like https://host");
  made.origin_ = text.substr(0, text.find_first_of("/?{", scheme + 3));
  text.remove_prefix(made.origin_.size());
  if (text.starts_with('{') && !text.starts_with(kPathVariable) && !text.starts_with(kQueryVariable))
    return invalid_template("has a variable in its host or port; variables belong in the path and the query");

  const std::size_t path_size = std::min({text.find('?'), text.find(kQueryVariable), text.size()});
  std::string query(text.substr(path_size));
  if (const std::size_t at = query.find(kQueryVariable); at != std::string::npos) {
    made.has_query_variable_ = true;
    query.erase(at, kQueryVariable.size());
    if (at < query.size() && query[at] != '&')
      return invalid_template("has text after {query}; move {query} to the end");
  }
  if (query.starts_with('?')) query.erase(0, 1);
  made.own_query_ = join_each(parameters_of(query), "&");
  HOLDFAST_TRY(made.parse_parts(text.substr(0, path_size), made.path_));
  HOLDFAST_TRY(made.parse_parts(made.own_query_, made.query_));
  const std::string example = made.example();
  if (has_dot_segment(example.substr(0, example.find('?'))))
    return invalid_template("has \".\" or \"..\" in its path; remove it");
  return made;
}

std::string UrlTemplate::example() const {
  std::string url = origin_;
  for (const Part& part : path_) url.append(part.text).append(part.is_path ? "/x" : part.variable ? "x" : "");
  if (!query_.empty()) url.push_back('?');
  for (const Part& part : query_) url.append(part.text).append(part.is_path || part.variable ? "x" : "");
  return url;
}

bool UrlTemplate::takes_default_path(const Envelope& envelope) const {
  return !default_path_.empty() &&
         (producer_query(envelope).empty() || (may_pass_ != nullptr && !may_pass_(producer_path(envelope))));
}

std::optional<std::string> UrlTemplate::expand(const Delivery& delivery, const std::string& site) const {
  if (!has_variables_) return origin_;
  const Envelope& envelope = delivery.record->envelope;
  if (takes_default_path(envelope)) return origin_ + default_path_;
  const auto append_value = [&](std::string& out, const Part& part) {
    const auto value = part.variable ? part.variable->render(delivery, site) : std::string();
    if (value) out += escaped_component(*value);
    return value.has_value();
  };
  std::string path, query;
  for (const Part& part : path_) {
    path.append(part.text, path == "/" && part.text.starts_with('/') ? 1 : 0);
    if (part.is_path) append_producer_path(path, producer_path(envelope));
    if (!append_value(path, part)) return std::nullopt;
  }
  if (has_dot_segment(path)) return std::nullopt;
  for (const Part& part : query_) {
    query += part.text;
    if (part.is_path) query += escaped_component(producer_path(envelope));
    if (!append_value(query, part)) return std::nullopt;
  }
  const std::string filtered = filters_query_ ? reading_query(envelope) : std::string();
  const std::string_view producer = filters_query_ ? filtered : producer_query(envelope);
  if (has_query_variable_ && !producer.empty())
    query.append(query.empty() ? "" : "&").append(escaped_delimiters(producer, "#"));
  return origin_ + (path.empty() ? "/" : path) + (query.empty() ? "" : "?") + query;
}

bool UrlTemplate::varies_without_query() const {
  const auto varies = [](const Part& part) { return part.is_path || part.variable; };
  return std::ranges::any_of(path_, varies) || std::ranges::any_of(query_, varies);
}

bool UrlTemplate::varies_within_subject(const Envelope& envelope) const {
  return has_key_variable_ || (has_query_variable_ && !producer_query(envelope).empty()) ||
         (has_path_variable_ && find_header(envelope, kPathHeader));
}

bool UrlTemplate::covers_query(std::string_view query) const {
  if (has_query_variable_ || query.empty()) return true;
  const auto own = parameters_of(own_query_);
  return std::ranges::all_of(parameters_of(query),
                             [&](std::string_view parameter) { return std::ranges::count(own, parameter) > 0; });
}

}  // namespace holdfast
