#include "appliance/intake/sources/nats/listener/reply_inboxes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "spool/record/subject.h"

namespace holdfast {

bool ReplyInboxes::subscribe(std::string pattern, std::string sid) {
  if (std::ranges::find(inboxes_, sid, &Inbox::sid) != inboxes_.end()) return true;
  const std::size_t bytes = pattern.size() + sid.size();
  if (inboxes_.size() == kMaxCount || bytes_ + bytes > kMaxBytes) return false;
  bytes_ += bytes;
  inboxes_.push_back({std::move(pattern), std::move(sid)});
  return true;
}

void ReplyInboxes::unsubscribe(std::string_view sid, std::uint64_t messages) {
  const auto inbox = std::ranges::find(inboxes_, sid, &Inbox::sid);
  if (inbox != inboxes_.end()) inbox->limit = messages;
  remove_ended();
}

bool ReplyInboxes::receives(std::string_view subject) const {
  return !subject.empty() &&
         std::ranges::any_of(inboxes_, [subject](const Inbox& one) { return subject_matches(one.pattern, subject); });
}

void ReplyInboxes::deliver(std::string_view subject, std::string_view headers, std::string_view payload,
                           std::string& output) {
  std::size_t copies = 0;
  for (Inbox& inbox : inboxes_) {
    if (subject.empty() || copies == kMaxCopies) break;
    if (!subject_matches(inbox.pattern, subject)) continue;
    output.append(headers.empty() ? "MSG " : "HMSG ").append(subject).append(" ").append(inbox.sid).append(" ");
    if (!headers.empty()) output.append(fmt::format_int(headers.size()).c_str()).append(" ");
    output.append(fmt::format_int(headers.size() + payload.size()).c_str()).append("\r\n");
    output.append(headers).append(payload).append("\r\n");
    ++inbox.received;
    ++copies;
  }
  remove_ended();
}

void ReplyInboxes::remove_ended() {
  std::erase_if(inboxes_, [this](const Inbox& inbox) {
    if (inbox.received < inbox.limit) return false;
    bytes_ -= inbox.pattern.size() + inbox.sid.size();
    return true;
  });
}

}  // namespace holdfast
