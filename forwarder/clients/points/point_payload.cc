#include "forwarder/clients/points/point_payload.h"

#include "forwarder/encoding/json_text.h"
#include "forwarder/producer_request.h"
#include "spool/record/identity.h"
#include "spool/record/json_view.h"

namespace holdfast {
namespace {

// A measurement can begin with a bracket, and a comment on the last line can end with one.
bool ends_in_comment(std::string_view text) {
  if (text.find('#') == std::string_view::npos) return false;
  return text[text.find_first_not_of(" \t\r", text.rfind('\n') + 1)] == '#';
}

std::size_t find_unescaped_space(std::string_view line, std::size_t from) {
  std::size_t at = line.find(' ', from);
  while (at != std::string_view::npos && at > 0 && line[at - 1] == '\\') at = line.find(' ', at + 1);
  return at;
}

// The second word of a point has an equals sign. "#ff0000" is a colour, not a comment.
bool may_be_line_protocol(std::string_view text) {
  constexpr auto npos = std::string_view::npos;
  if (text == "#" || text.starts_with("# ")) return true;
  const std::size_t equals = text.find('=', text.find(' '));
  if (equals == npos) return false;
  if (text.front() == '"' && !JsonView(text).error()) return false;
  if (text.front() == '[' && text.back() == ']' && !ends_in_comment(text)) return false;
  const std::size_t fields = text.find_first_not_of(" \t", find_unescaped_space(text, 0));
  return equals < find_unescaped_space(text, fields) || text.find_first_of("\n\\") != npos;
}

// A client of InfluxDB meant it as line protocol. An MQTT topic like "plc/write" is no such path.
bool was_posted_as_lines(const Envelope& envelope) {
  const bool is_path =
      find_header(envelope, kPathHeader) || envelope.subject == "write" || envelope.subject.starts_with("api.v");
  return is_path && is_influx_write_path(producer_path(envelope));
}

}  // namespace

bool becomes_point(const Envelope& envelope, ByteView payload) {
  const std::string_view text = bare_json_text(as_text(payload));
  if (has_shape_of_object_or_number(text) && !ends_in_comment(text)) return true;
  return !text.empty() && !may_be_line_protocol(text) && !was_posted_as_lines(envelope) && !payload_is_query(envelope);
}

}  // namespace holdfast
