#include "appliance/intake/sources/http/http_source_preview.h"

#include <utility>

#include "appliance/intake/sources/http/body_expander.h"
#include "appliance/intake/sources/http/submission.h"

namespace holdfast {

Result<void> preview_http_source(const HttpSourceOptions& options, OutgoingMessage message, SourcePreview& preview) {
  const auto path = options.subject.path_for(message.subject);
  if (!path)
    return Error{ErrorKind::invalid, "the source accepts only subjects like " + std::string(options.subject.pattern())};
  if (message.payload.size() > options.server.max_body_bytes)
    return Error{ErrorKind::invalid, "the input exceeds the source's max_body_bytes; raise it, or send less at once"};
  if (options.split_lines && has_encoded_body(message.headers))
    return Error{ErrorKind::invalid, "a preview cannot split a compressed body; decompress it first"};
  if (!message.id.empty()) message.headers.push_back({std::string(kIdempotencyKeyHeader), message.id});
  auto parsed = Submission::parse(options, {"POST", *path, std::move(message.headers), std::move(message.payload)}, "");
  if (const auto* refusal = std::get_if<ServerResponse>(&parsed))
    return Error{ErrorKind::invalid, parse_json(refusal->body).value_or(Json())["error"]["text"].text()};
  for (auto& submission = std::get<Submission>(parsed); submission.messages_left() > 0;) {
    Incoming incoming;
    incoming.envelope = submission.next_message(preview.origins);
    preview.take(std::move(incoming), "");
  }
  return {};
}

}  // namespace holdfast
