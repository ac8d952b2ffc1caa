// What a client sends to a NATS listener. However it is cut, the same commands must come out of it. The commands then
// go through the parts that answer them.
#include <algorithm>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/intake/sources/nats/listener/command_reader.h"
#include "appliance/intake/sources/nats/listener/reply_inboxes.h"
#include "appliance/intake/sources/nats/listener/stream_replies.h"
#include "crypto/text.h"
#include "forwarder/clients/nats/nats_headers.h"
#include "spool/base/check.h"
#include "spool/record/subject.h"
#include "tests/fuzz/fuzz_case.h"

namespace holdfast {
namespace {

constexpr std::size_t kPayloadLimit = 200;

struct Commands {
  std::vector<NatsCommand> all;
  NatsCommandReader::Failure failure = NatsCommandReader::Failure::none;
  bool operator==(const Commands&) const = default;
};

Commands read_commands(std::string_view bytes, std::size_t piece_size) {
  NatsCommandReader reader(kPayloadLimit);
  Commands commands;
  while (!bytes.empty() && commands.failure == NatsCommandReader::Failure::none) {
    std::string_view piece = bytes.substr(0, piece_size);
    const std::size_t offered = piece.size();
    std::optional<NatsCommand> command = reader.read(piece);
    bytes.remove_prefix(offered - piece.size());
    commands.failure = reader.failure();
    CHECK(reader.held_bytes() <= reader.expected_bytes());
    CHECK(reader.expected_bytes() <= std::max(kNatsLineBytes, kPayloadLimit));
    if (command) {
      CHECK(reader.held_bytes() == 0 && !reader.is_within_command());
      commands.all.push_back(*std::move(command));
    } else {
      CHECK(piece.empty() || commands.failure != NatsCommandReader::Failure::none);
    }
  }
  return commands;
}

void check_publish(const NatsCommand& command, ReplyInboxes& inboxes) {
  CHECK(!command.subject.empty() && command.text.size() + command.payload.size() <= kPayloadLimit);
  (void)parse_nats_head(command.text);
  const auto reply = jetstream_api_reply(command.subject, as_text(command.payload), {"T\"", 7});
  CHECK(!reply || (is_nats_service_subject(command.subject) && parse_json(reply->json)));
  const bool is_awaited = inboxes.receives(command.reply);
  std::string output;
  inboxes.deliver(command.reply, "", "{}", output);
  CHECK(output.empty() != is_awaited);
}

}  // namespace
}  // namespace holdfast

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* bytes, std::size_t size) {
  using namespace holdfast;
  const std::string_view input = as_text({bytes, size});
  const Commands commands = read_commands(input, input.size());
  CHECK(commands == read_commands(input, 1) && commands == read_commands(input, 7));
  ReplyInboxes inboxes;
  for (const NatsCommand& command : commands.all) {
    // Replies repeat these.
    CHECK((command.subject + command.reply + command.queue + command.sid).find_first_of(" \t\r\n") ==
          std::string::npos);
    if (command.type == NatsCommand::Type::publish) check_publish(command, inboxes);
    if (command.type == NatsCommand::Type::unsubscribe) inboxes.unsubscribe(command.sid, command.messages);
    if (command.type == NatsCommand::Type::subscribe && valid_pattern(command.subject))
      inboxes.subscribe(command.subject, command.sid);
  }
  return 0;
}
