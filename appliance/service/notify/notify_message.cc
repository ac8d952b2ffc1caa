#include "appliance/service/notify/notify_message.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <set>

#include "appliance/service/status/status_text.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/settings/quantity.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// Discord takes 2,000 characters, a block in Slack 3,000, and ntfy 4,096 bytes. A line of mail has at most 998.
constexpr std::size_t kMostMessageBytes = 1880, kMostProblemBytes = 600, kMostSafetyBytes = 200, kMostActionBytes = 500,
                      kMostSitesBytes = 750, kMostEndBytes = 200, kMostEndsBytes = 600;

void replace_each(std::string& text, std::string_view from, std::string_view to) {
  for (std::size_t at = 0; at + from.size() <= text.size(); ++at) {
    if (!equal_ignoring_case(std::string_view(text).substr(at, from.size()), from)) continue;
    text.replace(at, from.size(), to);
    at += to.size() - 1;
  }
}

std::string cut_to(std::string text, std::size_t bytes) {
  if (text.size() <= bytes) return text;
  std::size_t end = bytes - 3;
  while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xc0U) == 0x80U) --end;
  text.resize(end);
  return text + "...";
}

// An alert can quote a server or a file name. The result is one line, without a URL, a Markdown link or a mention.
std::string inert_line(const std::string& quoted, std::size_t bytes) {
  std::string text = escape_line(quoted.substr(0, 2 * bytes));
  replace_each(text, "://", "[:]//");
  replace_each(text, "www.", "www[.]");
  replace_each(text, "](", "] (");
  for (std::size_t at = text.find('@'); at != std::string::npos; at = text.find('@', at + 1)) {
    const bool begins_word = at == 0 || !is_alphanumeric_or(text[at - 1], "");
    if (begins_word && at + 1 < text.size() && is_alphanumeric_or(text[at + 1], "&!_")) text.insert(at + 1, " ");
  }
  return cut_to(std::move(text), bytes);
}

std::string alert_paragraph(const Json& alert) {
  constexpr std::uint64_t kNamedByAlert = 3;
  std::string text = Alert{.code = "",
                           .about = "",
                           .problem = inert_line(alert["problem"].text(), kMostProblemBytes),
                           .safety = inert_line(alert["safety"].text(), kMostSafetyBytes)}
                         .text();
  if (const std::string& action = alert["action"].text(); !action.empty())
    text += '\n' + as_sentence(inert_line(action, kMostActionBytes));
  const Json::List& sites = alert["sites"].list();
  const std::uint64_t count = alert["site_count"].count();
  if (count <= kNamedByAlert) return text;
  return fmt::format("{}\nDevices: {}{}.", text, inert_line(join_each(sites, ", ", &Json::text), kMostSitesBytes),
                     count > sites.size() ? fmt::format(" and {} more", count_text(count - sites.size())) : "");
}

// After a restart, only the key is known. So it is of a subject that was never silent alone.
std::string ends_text(const Notice& notice) {
  std::set<std::string> problems;
  std::uint64_t subjects = 0;
  for (const auto& [key, problem] : notice.ends) {
    if (problem.empty() && key.starts_with("subjects_silent")) {
      ++subjects;
    } else {
      problems.insert('"' + inert_line(problem.empty() ? std::string(trim_blanks(key)) : problem, kMostEndBytes) + '"');
    }
  }
  std::vector<std::string> parts(problems.begin(), problems.end());
  if (subjects > 0) parts.insert(parts.begin(), "the silence of " + counted(subjects, "subject"));
  return "this is over: " + cut_to(join_each(parts, "; ") + '.', kMostEndsBytes);
}

Json slack_body(const std::string& text) {
  std::string escaped = text;
  replace_each(escaped, "&", "&amp;");
  replace_each(escaped, "<", "&lt;");
  replace_each(escaped, ">", "&gt;");
  // Slack shows the block, in which it interprets nothing. `text` is for push notifications, and for other servers.
  const Json plain = Json::Fields{{"type", "plain_text"}, {"text", text}, {"emoji", false}};
  Json blocks;
  blocks.add(Json::Fields{{"type", "section"}, {"text", plain}});
  return Json::Fields{
      {"text", escaped}, {"blocks", blocks}, {"mrkdwn", false}, {"unfurl_links", false}, {"unfurl_media", false}};
}

// In a code block, Discord interprets nothing.
Json discord_body(std::string text) {
  std::ranges::replace(text, '`', '\'');
  return Json::Fields{{"content", "```\n" + text + "\n```"},
                      {"allowed_mentions", Json::Fields{{"parse", Json::List()}}}};
}

}  // namespace

NotifyMessage compose_message(const std::string& site, const Notice& notice) {
  if (notice.is_all_clear()) return {site, "ok", site + " is well again", site + ": all is well again."};
  NotifyMessage message{site, "attention", site + (notice.is_reminder ? " still" : "") + " needs attention", "",
                        notice.alerts};
  std::string& text = message.text;
  const bool is_about_ends = !notice.ends.empty() && (notice.is_reminder || notice.alerts.empty());
  if (is_about_ends) text = site + ": " + ends_text(notice) + (notice.alerts.empty() ? "" : "\n\n");
  if (!notice.alerts.empty())
    text = cut_to(text + message.subject + ": " + alert_paragraph(notice.alerts.front()), kMostMessageBytes);
  if (is_about_ends) message.subject = site + ": an alert has ended";
  for (std::size_t index = 1; index < notice.alerts.size(); ++index) {
    const std::string next = "\n\n" + as_sentence(alert_paragraph(notice.alerts[index]));
    if (text.size() + next.size() > kMostMessageBytes) {
      text += fmt::format("\n\n`holdfast status` shows {}.", counted(notice.alerts.size() - index, "more alert"));
      break;
    }
    text += next;
  }
  if (!notice.ends.empty() && !is_about_ends && text.size() < kMostMessageBytes)
    text = cut_to(text + "\n\n" + as_sentence(ends_text(notice)), kMostMessageBytes);
  return message;
}

NotifyMessage compose_test_message(const std::string& site) {
  return {site, "test", site + ": test", site + ": this is a test. holdfast will report here if it needs attention."};
}

std::string http_body_of(const NotifyMessage& message, NotifyFormat format) {
  if (format == NotifyFormat::text) return message.text;
  if (format == NotifyFormat::slack) return json_text(slack_body(message.text));
  if (format == NotifyFormat::discord) return json_text(discord_body(message.text));
  return json_text(Json::Fields{
      {"site", message.site}, {"state", message.state}, {"text", message.text}, {"attention", message.alerts}});
}

std::string mail_of(const NotifyMessage& message, const NotifyConfig& config, const std::string& id,
                    Nanoseconds since_1970) {
  std::string mail =
      fmt::format("From: {}\nTo: {}\nSubject: {}\nMessage-ID: <{}{}>\n", config.from, join_each(config.to, ",\n "),
                  message.subject, id, config.from.substr(config.from.rfind('@')));
  if (since_1970 >= kEarliestTrueTime) {
    const auto seconds = static_cast<std::time_t>(std::chrono::floor<std::chrono::seconds>(since_1970).count());
    mail += fmt::format("Date: {:%a, %d %b %Y %H:%M:%S} +0000\n", fmt::gmtime(seconds));
  }
  mail +=
      "Auto-Submitted: auto-generated\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\n"
      "Content-Transfer-Encoding: 8bit\n\n";
  mail += message.text + '\n';
  replace_each(mail, "\n", "\r\n");
  return mail;
}

}  // namespace holdfast
