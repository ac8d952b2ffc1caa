#include "forwarder/clients/points/point_payload.h"

#include "forwarder/encoding/dropped_file.h"
#include "forwarder/encoding/influx_lines.h"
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

// Several lines count even if the first is wrong, so that the server takes the others. A comment alone is a line of a
// file, or else a message like "# of visitors: 5".
bool may_be_line_protocol(const Envelope& envelope, std::string_view text) {
  const bool is_one_line = text.find('\n') == std::string_view::npos;
  if (is_one_line && text.front() == '#') return find_header(envelope, kLineHeader) && (text == "#" || text[1] == ' ');
  if (text.starts_with("# ")) return true;
  if (text.find('=', text.find(' ')) == std::string_view::npos) return false;
  if (text.front() == '"' && !JsonView(text).error()) return false;
  if (text.front() == '[' && text.back() == ']' && !ends_in_comment(text)) return false;
  // A measurement can begin with a brace.
  return !is_one_line || text.front() == '{' || is_influx_point(text);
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
  return !text.empty() && !was_posted_as_lines(envelope) && !may_be_line_protocol(envelope, text);
}

}  // namespace holdfast
