#include "appliance/intake/sources/nats/listener/command_reader.h"

#include <algorithm>
#include <array>
#include <utility>

#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kNatsBlanks = " \t";

std::string_view take_nats_field(std::string_view& line) {
  line = trim_ends(line, kNatsBlanks);
  const auto end = std::ranges::find_if(line, [](char c) { return c == ' ' || c == '\t'; });
  const std::string_view field(line.begin(), end);
  line.remove_prefix(field.size());
  return field;
}

std::string_view take_nats_bytes(std::string_view& input, std::size_t& left) {
  const std::string_view part = input.substr(0, left);
  input.remove_prefix(part.size());
  left -= part.size();
  return part;
}

}  // namespace

std::optional<NatsCommand> NatsCommandReader::read(std::string_view& input) {
  if (failure_ != Failure::none || (!is_in_body_ && !read_line(input))) return std::nullopt;
  if (is_in_body_ && !read_body(input)) return std::nullopt;
  return std::exchange(command_, {});
}

bool NatsCommandReader::read_line(std::string_view& input) {
  const std::size_t end = input.find('\n');
  std::string_view line = input.substr(0, end);
  if (line_.size() + line.size() >= kNatsLineBytes) {
    failure_ = Failure::line_too_long;
    return false;
  }
  input.remove_prefix(std::min(input.size(), line.size() + 1));
  if (end == std::string_view::npos || !line_.empty()) line = line_.append(line);
  if (end == std::string_view::npos) return false;
  if (line.ends_with('\r')) line.remove_suffix(1);
  failure_ = parse_line(line);
  std::string().swap(line_);
  return failure_ == Failure::none;
}

NatsCommandReader::Failure NatsCommandReader::parse_line(std::string_view line) {
  using enum NatsCommand::Type;
  constexpr std::string_view kConnect = "CONNECT";
  if (equal_ignoring_case(line.substr(0, kConnect.size()), kConnect)) {
    command_ = {.type = connect, .text = std::string(line.substr(kConnect.size()))};
    return Failure::none;
  }
  // A reply repeats some fields, and must stay one line.
  if (line.find('\r') != std::string_view::npos) return Failure::malformed;
  const std::string_view name = take_nats_field(line);
  const auto is = [name](std::string_view other) { return equal_ignoring_case(name, other); };
  std::array<std::string_view, 5> fields{};  // one more than any command has
  for (std::string_view& field : fields) field = take_nats_field(line);
  const auto count = static_cast<std::size_t>(std::ranges::find(fields, std::string_view()) - fields.begin());

  if (is("PUB") || is("HPUB")) {
    const std::size_t sizes = is("PUB") ? 1 : 2;
    if (count != 1 + sizes && count != 2 + sizes) return Failure::malformed;
    command_.type = publish;
    command_.subject = fields[0];
    if (count == 2 + sizes) command_.reply = fields[1];
    return begin_body(sizes == 1 ? "0" : fields.at(count - 2), fields.at(count - 1));
  }
  if (is("SUB")) {
    if (count != 2 && count != 3) return Failure::malformed;
    command_ = {.type = subscribe, .subject = std::string(fields[0]), .sid = std::string(fields.at(count - 1))};
    if (count == 3) command_.queue = fields[1];
    return Failure::none;
  }
  if (is("UNSUB")) {
    const auto messages = parse_decimal<std::uint64_t>(count == 1 ? "0" : fields[1]);
    if (count > 2 || !messages) return Failure::malformed;
    command_ = {.type = unsubscribe, .sid = std::string(fields[0]), .messages = *messages};
    return Failure::none;
  }
  if (!is("PING") && !is("PONG")) return Failure::unknown_operation;
  command_.type = is("PING") ? ping : pong;
  return Failure::none;
}

NatsCommandReader::Failure NatsCommandReader::begin_body(std::string_view header_bytes, std::string_view all_bytes) {
  const auto header = parse_decimal<std::uint64_t>(header_bytes), all = parse_decimal<std::uint64_t>(all_bytes);
  if (!header || !all || *header > *all) return Failure::malformed;
  is_in_body_ = true;
  if (*all > max_payload_bytes_) return Failure::payload_too_large;
  header_left_ = static_cast<std::size_t>(*header);
  payload_left_ = static_cast<std::size_t>(*all - *header);
  return Failure::none;
}

bool NatsCommandReader::read_body(std::string_view& input) {
  command_.text += take_nats_bytes(input, header_left_);
  const ByteView part = as_bytes(take_nats_bytes(input, payload_left_));
  Bytes& payload = command_.payload;
  // Memory follows the bytes that have arrived, and ends at the payload's size.
  if (const std::size_t needed = payload.size() + part.size(); needed > payload.capacity())
    payload.reserve(std::min(2 * needed, needed + payload_left_));
  payload.insert(payload.end(), part.begin(), part.end());
  if (input.starts_with('\r') && !std::exchange(saw_carriage_return_, true)) input.remove_prefix(1);
  if (input.empty()) return false;
  if (input.front() != '\n') {
    failure_ = Failure::malformed;
    return false;
  }
  input.remove_prefix(1);
  is_in_body_ = saw_carriage_return_ = false;
  return true;
}

}  // namespace holdfast
