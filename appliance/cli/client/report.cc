#include "appliance/cli/client/report.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "appliance/base/quoting.h"
#include "appliance/service/control/commands.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/source_notes.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/status/uplink_text.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/code.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kLabel = 12;  // columns of the label at the left of status

std::string seconds_text(const Json& seconds) {
  return duration_text(std::chrono::duration_cast<Nanoseconds>(std::chrono::duration<double>(seconds.number())));
}

// Breaks at spaces, and a word that is longer than a line where the line ends; every line after the first begins in
// column `indent`. A command in backticks stays on one line, however long, so that it can be copied.
std::string wrapped(const std::string& text, std::size_t indent) {
  std::string out;
  std::string_view rest = text;
  std::size_t room = kColumns - indent;
  while (rest.size() > room) {
    std::size_t space = rest.rfind(' ', room);
    const std::string_view fitting = rest.substr(0, std::min(space, room));
    if (const std::size_t close = rest.find('`', fitting.size());
        std::ranges::count(fitting, '`') % 2 == 1 && close != std::string_view::npos) {
      space = rest.rfind(' ', fitting.rfind('`'));
      if (space == std::string_view::npos || space < rest.find_first_not_of(' ')) space = rest.find(' ', close);
      if (space == std::string_view::npos) break;
    }
    const bool breaks = space != std::string_view::npos && space > rest.find_first_not_of(' ');
    out += std::string(rest.substr(0, breaks ? space : room)) + '\n' + std::string(indent, ' ');
    rest.remove_prefix(breaks ? space + 1 : room);
  }
  return out + std::string(rest);
}

std::string line(std::string_view label, const std::string& text) {
  return fmt::format("{:<{}}{}\n", label, kLabel, wrapped(text, kLabel));
}

// Lines under one label.
std::string block(std::string_view label, const std::vector<std::string>& lines) {
  std::string out;
  for (const std::string& one : lines) out += line(out.empty() ? label : "", one);
  return out;
}

const char* health_word(const Json& status) {
  if (!status["running"].flag()) return "NOT RUNNING";
  if (status["health"].text() == "waiting") return "WAITING";
  return status["health"].text() == "ok" ? "OK" : "NEEDS ATTENTION";
}

const std::string& condition_word(const Json& one) {
  return one[one["condition"].is_null() ? "state" : "condition"].text();
}

// The headline alone would suggest another exit status.
const char* warnings_note(const Json& status) {
  const bool only_warns = std::string_view(health_word(status)) == "NEEDS ATTENTION" && !status["on_hold"].flag();
  return only_warns ? "  (only warnings, so the exit status is 0)\n" : "";
}

// An alert with a cause says itself how long the target has failed.
std::string alert_lines(const Json& status) {
  std::string out;
  for (const Json& one : status["attention"].list()) {
    const std::chrono::seconds age(one["cause"].text().empty() ? std::llround(one["age_s"].number()) : 0);
    out += "  - " + wrapped(one["text"].text() + alert_age_text(age), 4) + '\n';
  }
  return out;
}

std::string headline(const Json& status) {
  const char* word = health_word(status);
  const char* role = status["gateway"].flag() ? "gateway" : "at";
  std::string out = fmt::format("holdfast {} {}: {}\n", role, status["site"].text(), word);
  const std::string& configured = status["configured_site"].text();
  if (configured != status["site"].text()) out += fmt::format("  (the configured site is {})\n", configured);
  out += alert_lines(status);
  if (!status["config"].is_null() && !status["attention"].list().empty())
    out += "  Commands for this gateway may need `--config " + shell_word(status["config"].text()) + "`.\n";
  for (const Json& one : status["waits"].list()) {
    if (one["severity"].text() != "ok") out += "  - " + wrapped(one["text"].text(), 4) + '\n';
  }
  return out + warnings_note(status) + '\n';
}

std::string source_line(const Json& source) {
  std::string text =
      fmt::format("{:<14} {:<10} {}", source["name"].text(), condition_word(source),
                  rate_text(source["per_second"].number()));
  if (!source["listen"].is_null()) {
    text += ", at " + source["listen"].text();
    if (!source["connections"].is_null()) text += ", " + counted(source["connections"].count(), "connection");
  } else if (!source["topics"].is_null()) {
    text += ", from " + source["address"].text();  // a broker does not tell how many messages wait
  } else if (!source["directory"].is_null()) {
    text += fmt::format(", {} waiting in {}", counted(source["pending"].count(), "file"),
                        escape_line(source["directory"].text()));
  } else if (source["type"].text() == "gateway") {
    text += ", in bundles";  // only the devices know how many records wait
  } else if (!source["hung"].flag()) {  // a source that hangs at its start has none of those fields
    text += fmt::format(", {} waiting in the stream", count_text(source["pending"].count()));
  }
  if (source["in_hand"].count() > 0) text += fmt::format(", {} unacknowledged", count_text(source["in_hand"].count()));
  return text;
}

// What tells one message from another under an identity strategy.
std::string_view identified_by(std::string_view strategy, const Json& source) {
  if (strategy == "request") return source["directory"].is_null() ? "Idempotency-Key" : "their file";
  if (strategy == "stream_sequence") return "stream position";
  if (strategy == "message_id") return "message id";
  if (strategy == "payload_field") return "a payload field";
  return strategy == "payload_hash" ? "content" : strategy;
}

// What was not simply taken, for each way of naming messages.
void add_source_details(const Json& source, const Json& alerts, std::vector<std::string>& out) {
  if (!source["last_received_s"].is_null())
    out.push_back(fmt::format("  last message {} ago", seconds_text(source["last_received_s"])));
  for (const std::string& note :
       source_notes(source["topics"].text(), source["waiting"].text(), source["session_expiry"].text()))
    out.push_back("  " + escape_line(note));
  if (const std::uint64_t refused = source["messages_refused"].count(); refused > 0)
    out.push_back("  refused as too large, or because no route takes them: " + count_text(refused));
  else if (source["ignored"].count() > 0)
    out.push_back("  ignored by a route: " + count_text(source["ignored"].count()));
  for (const auto& [counter, what] : kSourceCounts) {
    if (const std::uint64_t count = source[counter].count(); count > 0)
      out.push_back(fmt::format("  {}: {}", what, count_text(count)));
  }
  for (const auto& [strategy, verdicts] : source["verdicts"].fields()) {
    const std::uint64_t duplicates = verdicts["duplicates_in_batch"].count() +
                                     verdicts["duplicates_in_custody"].count() +
                                     verdicts["duplicates_in_ledger"].count();
    std::string text;
    const auto add = [&](const char* what, std::uint64_t count) {
      if (count > 0) text += fmt::format("{} {} {}", text.empty() ? ":" : ",", what, count_text(count));
    };
    add("duplicates", duplicates);
    add("conflicts", verdicts["conflicts"].count());
    add("rejected", verdicts["refused"].count());
    if (!text.empty())
      out.push_back(fmt::format("  messages identified by {}{}", identified_by(strategy, source), text));
  }
  for (const Json& refused : source["refused_requests"].list()) {
    if (refused["from"].text().empty()) continue;  // each was repeated with a login
    const std::string& action = refused["action"].text();
    const bool is_in_alert = std::ranges::any_of(alerts.list(), [&](const Json& alert) {
      return alert["about"].text() == source["name"].text() && alert["action"].text() == action;
    });
    out.push_back(fmt::format("  {} refused, last {} ago, from {}: {}{}",
                              counted(refused["count"].count(), "request"), seconds_text(refused["last_s"]),
                              refused["from"].text(), refused["problem"].text(), is_in_alert ? "" : "; " + action));
  }
  if (!source["last_find"].text().empty()) out.push_back("  detected: " + source["last_find"].text());
  if (!source["advice"].text().empty()) out.push_back("  advice: " + source["advice"].text());
  const Json& letters = source["dead_letters"];
  if (letters["published"].count() > 0)
    out.push_back(fmt::format("  dead letters published: {}", count_text(letters["published"].count())));
  if (const std::string& reason = letters["last_reason"].text(); !reason.empty()) {
    const std::string_view meaning = code_text(reason);
    out.push_back(fmt::format("  dead letters failed and quarantined: {}; last error {}{}{}",
                              count_text(letters["failed"].count()), reason, meaning.empty() ? "" : ": ", meaning));
  }
}

std::string age_text(const Json& of, const Json& clock) {
  if (of["oldest_accepted"].is_null()) return "";
  if (!of["oldest_age_s"].is_null()) return fmt::format("; the oldest is {} old", seconds_text(of["oldest_age_s"]));
  const char* why = clock["trusted"].flag() ? "which is in the future" : "but the clock is not synchronised";
  if (of["oldest_accepted"].text() < "2020") why = "before the clock was set";
  return fmt::format("; the oldest arrived {}, {}", of["oldest_accepted"].text(), why);
}

std::string backlog_line(const Json& status) {
  const Json& backlog = status["backlog"];
  const std::uint64_t records = backlog["records"].count();
  if (records == 0) return backlog["source_bytes"].count() == 0 ? "empty" : "none in the spool";
  return fmt::format("{}, {}{}", records_text(records), bytes_text(backlog["bytes"].count()),
                     age_text(backlog, status["clock"]));
}

std::string backlog_block(const Json& status) {
  std::vector<std::string> lines{backlog_line(status)};
  const Json& backlog = status["backlog"];
  const std::uint64_t at_source = backlog["source_bytes"].count();
  if (at_source > 0) lines.push_back(fmt::format("  large files: {} more in the directory", bytes_text(at_source)));
  if (backlog["records"].count() + at_source > 0 && !backlog["drained_in_s"].is_null()) {
    lines.push_back("  time remaining: about " + seconds_text(std::max(1.0, backlog["drained_in_s"].number())));
    if (const Json& rate = backlog["bytes_per_second"]; !rate.is_null())
      lines.back() += fmt::format(", at {}/s", bytes_text(rate.count()));
  }
  if (backlog["records"].count() > 0 && !backlog["full_in_s"].is_null())
    lines.push_back("  growing: the spool will be full in about " +
                    rounded_duration_text(std::chrono::seconds(std::llround(backlog["full_in_s"].number()))));
  return block("backlog", lines);
}

std::string target_line(const Json& target) {
  std::string text = fmt::format("{:<14} {:<10} ", target["name"].text(), condition_word(target));
  if (!target["per_second"].is_null()) text += rate_text(target["per_second"].number()) + ", ";
  text += count_text(target["waiting_records"].count()) + " queued";
  if (const std::string& uplink = target["link"]["uplink"].text(); !uplink.empty()) text += ", over " + uplink;
  if (target["state"].text() == "waiting") return text;
  const Json& next = target["next_attempt_s"];
  if (next.number() >= 1) return text + ", retry in " + seconds_text(next);
  if (!next.is_null() && target["state"].text() != "flowing") text += ", retrying now";
  return text;
}

// Whether an alert already explains this failure of the target.
bool has_alert_for(std::string_view code, const Json& target, const Json& alerts) {
  return !code.empty() && std::ranges::any_of(alerts.list(), [&](const Json& alert) {
           return alert["about"].text() == target["name"].text() && alert["cause"].text() == code;
         });
}

// What a target did so far, when it did anything out of the ordinary.
void add_target_details(const Json& target, const Json& alerts, std::vector<std::string>& out) {
  const std::string& rejection = target["rejected_record"]["text"].text();
  if (!rejection.empty() && !has_alert_for("rejected_unproven", target, alerts)) out.push_back("  " + rejection);
  if (target["state"].text() == "stopped" || target["state"].text() == "gone") return;
  if (const std::string wait = link_wait_text(target["link"]); !wait.empty()) out.push_back("  " + wait);
  if (const Json& parts = target["in_parts"]; !parts.is_null())
    out.push_back("  " +
                  transfers_text(parts["records"].count(), parts["bytes"].count(), parts["arrived_bytes"].count()));
  std::string counts = fmt::format("since startup: delivered {}", count_text(target["delivered"].count()));
  if (target["duplicates"].count() > 0)
    counts += fmt::format(", duplicates {}", count_text(target["duplicates"].count()));
  if (target["rejected"].count() > 0) counts += fmt::format(", rejected {}", count_text(target["rejected"].count()));
  if (!target["last_delivery_s"].is_null())
    counts += fmt::format("; last {} ago", seconds_text(target["last_delivery_s"]));
  out.push_back("  " + counts);
  if (target["lagging_records"].count() + target["left_without"].count() > 0)
    out.push_back(fmt::format("  optional: {} queued only for this target; {} skipped",
                              count_text(target["lagging_records"].count()),
                              count_text(target["left_without"].count())));
  for (const Json& finding : target["retention"].list()) {
    const std::string& risk = finding["risk"].text();
    if (risk == "not_verified") out.push_back("  not verified: " + finding["text"].text());
    if (risk == "note") out.push_back("  note: " + finding["text"].text());
  }
  if (!target["last_error"].text().empty() && !has_alert_for(target["last_error_code"].text(), target, alerts))
    out.push_back(
        fmt::format("  last error, {} ago: {}", seconds_text(target["last_error_s"]), target["last_error"].text()));
}

std::string targets_block(const Json& status) {
  std::vector<std::string> lines;
  for (const Json& target : status["targets"].list()) {
    if (!target["configured"].flag() && target["waiting_records"].count() == 0) continue;  // gone, and nobody misses it
    lines.push_back(target_line(target));
    if (gathers_beside_stick(target, status)) lines.emplace_back("  some records wait for the receipts from a stick");
    add_target_details(target, status["attention"], lines);
  }
  return block("targets", lines);
}

std::string uplinks_block(const Json& status) {
  std::vector<std::string> lines;
  for (const Json& uplink : status["uplinks"].list()) {
    lines.push_back(fmt::format("{:<14} {}", uplink["name"].text(), uplink_condition_text(uplink)));
    for (const std::string& detail : uplink_detail_texts(uplink)) lines.push_back("  " + detail);
  }
  return block("uplinks", lines);
}

std::string sources_block(const Json& status) {
  std::vector<std::string> lines;
  for (const Json& source : status["sources"].list()) {
    lines.push_back(source_line(source));
    add_source_details(source, status["attention"], lines);
  }
  for (const Json& source : status["left_at_sources"].list())
    lines.push_back(fmt::format("{:<14} {:<10} {}{}", source["name"].text(), "stopped",
                                source["reachable"].flag() ? "" : "cannot be reached: ",
                                escape_line(source["text"].text())));
  return block("sources", lines);
}

std::string disk_line(const Json& disk) {
  std::string text = fmt::format("{} used", bytes_text(disk["used_bytes"].count()));
  const std::uint64_t capacity = disk["capacity_bytes"].count();
  if (capacity > 0) text += fmt::format(" of {}", bytes_text(capacity));
  text += fmt::format(", {} free", bytes_text(disk["free_bytes"].count()));
  if (disk["slowest_sync_s"].number() > 0)
    text += fmt::format("; slowest sync {:.3f} s", disk["slowest_sync_s"].number());
  return text;
}

// Nothing while the ledger covers ledger_window.
std::string ledger_block(const Json& disk) {
  const std::chrono::duration<double> known(disk["ledger_shortened_to_s"].number());
  if (known.count() <= 0) return "";
  const std::string time = duration_text(std::chrono::duration_cast<Nanoseconds>(known));
  return block("ledger", {"full, so duplicates are recognised for only " + time});
}

std::string quarantine_line(const Json& quarantine) {
  const std::uint64_t records = quarantine["records"].count();
  if (records == 0) return "empty";
  std::string reasons;
  for (const auto& [reason, count] : quarantine["by_reason"].fields())
    reasons += fmt::format("{} {} {}", reasons.empty() ? ":" : ",", count_text(count.count()), reason);
  return fmt::format("{}, {}{}", records_text(records), bytes_text(quarantine["bytes"].count()), reasons);
}

// Nothing if no record was ever dropped.
std::string dropped_block(const Json& accounting) {
  const std::uint64_t expired = accounting["expired"].count(), evicted = accounting["evicted"].count();
  if (expired + evicted == 0) return "";
  return line("dropped", fmt::format("{} expired, {} evicted", count_text(expired), count_text(evicted)));
}

std::string kept_block(const Json& status) {
  if (status["kept"].is_null()) return "";
  return line("kept", bytes_text(status["kept"]["bytes"].count()) + "; " + status["kept"]["text"].text());
}

// Only those that have not ended.
std::string refills_block(const Json& status) {
  constexpr std::size_t kMostLines = 10;  // a hub may ask thousands of sites
  std::vector<std::string> lines;
  Json::List refills = status["refills"].list();
  for (const Json& one : status["site_refills"].list()) refills.push_back(one);
  for (const Json& one : refills) {
    if (!is_open_refill(one)) continue;
    if (lines.size() >= kMostLines) {
      lines.emplace_back("`holdfast refill list` shows the others");
      break;
    }
    const std::string from = one["site"].text() == status["site"].text() ? "" : " from " + one["site"].text();
    lines.push_back(fmt::format("{}{} to {}: {}, {}", one["id"].text(), from, joined_texts(one["targets"]),
                                one["state"].text(), refill_progress_text(one)));
    if (!one["detail"].text().empty()) lines.push_back("  " + one["detail"].text());
  }
  return block("refills", lines);
}

std::string clock_line(const Json& clock) {
  if (!clock["trusted"].flag() && !clock["true_time"].is_null())
    return clock["now"].text() + ", not synchronised; records are dated " + clock["true_time"].text();
  return clock["now"].text() +
         (clock["trusted"].flag() ? ", synchronised" : ", not synchronised: ages and dates may be wrong");
}

std::string since_line(const Json& status) {
  const std::uint64_t run = status["life"].count();
  const std::string version = ", version " + status["version"].text();
  if (status["running"].flag())
    return fmt::format("running for {}, start {}{}", seconds_text(status["uptime_s"]), run, version);
  // Without the service, this command has opened the spool itself, as the next run.
  return run <= 1 ? "not started yet" + version : fmt::format("start {}{}", run - 1, version);
}

std::string gateway_intake_block(const Json& status) {
  std::vector<std::string> transports;
  transports.reserve(status["transports"].list().size());
  for (const Json& one : status["transports"].list())
    transports.push_back(fmt::format("{:<14} {}", one["name"].text(), one["receiving"].flag() ? "receiving" : "down"));
  std::string out = block("transports", transports);
  out += line("devices", counted(status["enrolled_keys"].count(), "key") + " enrolled; `holdfast fleet` lists them");
  if (const std::uint64_t claims = status["pending_claims"].count(); claims > 0)
    out += line("pending", counted(claims, "device") + " asking to be enrolled; see `holdfast gateway pending`");
  out += line("received", fmt::format("{}, {}, {}", records_text(status["records"].count()),
                                      counted(status["bundles"].count(), "bundle"),
                                      bytes_text(status["bundle_bytes"].count())));
  return out;
}

std::string gateway_status_report(const Json& status) {
  std::string out = fmt::format("holdfast gateway {}: {}\n", status["site"].text(), health_word(status));
  out += alert_lines(status);
  if (!status["running"].flag()) return out;
  out += warnings_note(status);
  std::vector<std::string> targets;
  for (const Json& one : status["targets"].list()) {
    targets.push_back(target_line(one));
    if (const std::uint64_t lacking = one["lacking_records"].count(); lacking > one["waiting_records"].count())
      targets.push_back(fmt::format("  lacks at least {}, which devices still hold", records_text(lacking)));
    std::string counts = "  since it started: delivered " + count_text(one["delivered"].count());
    for (const char* outcome : {"duplicates", "rejected", "held", "dropped"}) {
      if (one[outcome].count() > 0) counts += fmt::format(", {} {}", outcome, count_text(one[outcome].count()));
    }
    targets.push_back(std::move(counts));
  }
  out += '\n' + gateway_intake_block(status) + block("targets", targets) + refills_block(status);
  return out + line("process", fmt::format("running for {}, version {}", seconds_text(status["uptime_s"]),
                                           status["version"].text()));
}

std::string status_report(const Json& status) {
  if (status["gateway"].flag() && !status["custody"].flag()) return gateway_status_report(status);
  std::string out = headline(status);
  if (status["transports"].is_list()) out += gateway_intake_block(status);
  out += sources_block(status);
  out += backlog_block(status);
  out += targets_block(status);
  out += uplinks_block(status);
  out += line("quarantine", quarantine_line(status["quarantine"]));
  out += dropped_block(status["accounting"]);
  out += kept_block(status) + refills_block(status);
  out += line("disk", disk_line(status["disk"]));
  out += ledger_block(status["disk"]);
  out += line("clock", clock_line(status["clock"]));
  out += line("process", since_line(status));
  std::vector<std::string> notices;
  if (status["running"].flag() && status["reconciling"].flag())
    notices.push_back("the startup check of record files against the index is still running");
  for (const Json& notice : status["notices"].list()) notices.push_back(notice.text());
  return out + block("notices", notices);
}

std::string audit_verdict(const Json& audit) {
  if (!audit["balanced"].flag()) return "Audit FAILED: the counts do not balance.";
  const std::uint64_t lost = audit["lost"].count();
  if (lost == 0 && audit["expired"].count() + audit["discarded"].count() + audit["evicted"].count() > 0)
    return "Audit passed: every record is accounted for, including those that were dropped.";
  if (lost == 0) return "Audit passed: the counts balance and no record is lost.";
  return fmt::format("Audit FAILED: {} of {} lost.", count_text(lost), records_text(audit["taken"].count()));
}

std::string audit_report(const Json& audit) {
  std::string out = fmt::format("{:<28}{:>16}\n", "accepted", count_text(audit["taken"].count()));
  for (const char* part : {"delivered", "in_custody", "quarantined", "expired", "discarded", "lost"})
    out += fmt::format("  {:<26}{:>16}\n", std::string_view(part) == "in_custody" ? "queued" : part,
                       count_text(audit[part].count()));
  if (const std::uint64_t evicted = audit["evicted"].count(); evicted > 0)
    out += fmt::format("discarded records that were evicted from a full spool: {}\n", count_text(evicted));
  if (const Json& copies = audit["copies"]; !copies.is_null())
    out += fmt::format("copies for refills: {} delivered, {} discarded, {} counted above\n",
                       count_text(copies["delivered"].count()), count_text(copies["discarded"].count()),
                       count_text(copies["held"].count()));
  for (const auto& [target, records] : audit["left_without"].fields())
    out += fmt::format("delivered records that skipped optional target {}: {}\n", target, count_text(records.count()));
  out += fmt::format("{:<28}{:>16}\n", "files missing from the index", count_text(audit["files_without_row"].count()));
  out += fmt::format("{:<28}{:>16}\n", "index entries with no file", count_text(audit["rows_without_file"].count()));
  return out + fmt::format("accounting epoch: {}\n{}\n", audit["era"].text(), audit_verdict(audit));
}

// What finds no room in the last column stands below.
std::string record_row(const std::string& id, const std::string& accepted, const std::string& priority,
                       const std::string& size, const std::string& last) {
  std::string row = fmt::format("{:<16}  {:>20}  {:<9} {:>9}  ", id, accepted, priority, size);
  if (row.size() + last.size() > kColumns) {
    row.resize(row.find_last_not_of(' ') + 1);
    row += '\n' + std::string(kLabel, ' ');
  }
  return row + wrapped(last, kLabel) + '\n';
}

std::string record_row(const Json& one, const std::string& last) {
  std::string out = record_row(one["id"].text(), one["accepted"].text(), one["priority"].text(),
                               bytes_text(one["bytes"].count()), last);
  for (const char* name : {"site", "subject", "file", "rejected_by", "refused_by", "target_said"}) {
    if (!one[name].text().empty()) out += line("", fmt::format("{}: {}", name, escape_line(one[name].text())));
  }
  return out;
}

bool is_kept_record(const Json& record) {
  return record["in"].text() == "kept";
}

// A row of a list has no room to repeat the date of acceptance.
std::string delivery_time_text(const Json& record, bool has_date) {
  const std::string& time = record["delivered_by"].text();
  const std::string date = record["accepted"].text().substr(0, time.find(' ') + 1);
  if (time.empty()) return "an unknown time";
  return has_date || !time.starts_with(date) ? time : time.substr(date.size());
}

std::string record_rows(const Json& records) {
  const bool are_kept = std::ranges::any_of(records.list(), is_kept_record);
  std::string out = record_row("id", "accepted", "priority", "size", are_kept ? "delivered by" : "queued for");
  for (const Json& one : records.list())
    out += record_row(one, are_kept ? delivery_time_text(one, false) : joined_texts(one["waits_for"]));
  return out;
}

std::string quarantine_rows(const Json& records) {
  std::string out = record_row("id", "accepted", "priority", "size", "reason");
  for (const Json& one : records.list())
    out += record_row(one, one["reason"].text() + (one["target"].text().empty() ? "" : " by " + one["target"].text()));
  return out;
}

std::string list_report(const Json& answer, std::string rows) {
  if (answer["records"].list().empty()) return "no records\n";
  if (answer["next"].count() > 0) rows += fmt::format("next page: --after {}\n", answer["next"].count());
  return rows;
}

std::string opened_report(const Json& record) {
  std::string out;
  const auto add = [&](const char* label, const std::string& text) {
    out += fmt::format("{:<16}{}\n", label, escape_line(text));
  };
  const bool has_stream = !record["stream"].text().empty();
  for (const char* name : {"id", "accepted", "clock", "priority", "in", "reason", "explanation", "target",
                           "rejected_by", "refused_by", "target_said", "key", "site", "source", "stream",
                           "stream_time", "subject"}) {
    if (!has_stream && std::string_view(name) == "stream_time") continue;
    if (!record[name].text().empty()) add(name, record[name].text());
  }
  add("sequence",
      fmt::format("{}{}", record["sequence"].count(),
                  has_stream ? fmt::format(" (stream sequence {})", record["stream_sequence"].count()) : ""));
  if (const Json& first = record["provenance"]; !first.is_null())
    add("on the device", fmt::format("sequence {}, {}, clock {}", first["sequence"].count(), first["accepted"].text(),
                                     first["clock"].text()));
  if (is_kept_record(record)) add("delivered by", delivery_time_text(record, true));
  if (!record["waits_for"].list().empty()) add("waits_for", joined_texts(record["waits_for"]));
  for (const Json& header : record["headers"].list())
    add("header", header["name"].text() + ": " + header["value"].text());
  if (record["unreadable"].flag()) {
    add("payload", "unreadable: the record cannot be decrypted");
    return out;
  }
  const bool is_text = !record["payload_text"].is_null();
  add("payload", bytes_text(record["payload_bytes"].count()) +
                     (is_text ? "" : ", not UTF-8, shown as base64 (--raw prints the bytes)"));
  return out + '\n' + escape_text(is_text ? record["payload_text"].text() : record["payload_base64"].text()) + '\n';
}

std::string verify_report(const Json& answer) {
  std::string out;
  for (const Json& one : answer["bad"].list()) {
    // A packed record's id is lost with its chunk.
    std::string name = one["id"].text();
    if (name == RecordId().short_hex())
      name = fmt::format("sequence {}, accepted {}", one["sequence"].count(), one["accepted"].text());
    out += fmt::format("{}  {}\n", name, one["reason"].text());
  }
  return out;
}

std::string_view requeue_advice(std::string_view cause) {
  if (cause == "no_route")
    return "no route matches the subject. Add a [[route]], run `holdfast reload` and try again. A route with "
           "ignore = true does not count; delete such records with `quarantine drop`.";
  if (cause == "unreadable") return "the stored data cannot be read or decrypted. Check the disk and try again.";
  if (cause == "duplicate_identity")
    return "another record has or had the same identity. Use `quarantine export` to keep a copy, then `quarantine "
           "drop`.";
  if (cause == "too_large")
    return "the size limit of a record would be exceeded. Use `quarantine export` to get the data.";
  if (cause == "bad_row") return "the text is not a valid row. Use `quarantine export` to get it.";
  if (cause == "not_writable") return "the record file cannot be created. Repair the file system and try again.";
  return cause;
}

std::string changed_report(const char* what, const Json& answer) {
  const std::uint64_t kept = answer["kept"].count();
  const char* mood = answer["dry_run"].flag() ? " would be " : " ";
  std::string out = records_text(answer["changed"].count() - kept) + mood + what + '\n';
  if (kept > 0) out += records_text(kept) + mood + "kept for other targets, without the wait for this one\n";
  for (const auto& [cause, records] : answer["stayed_by_cause"].fields())
    out += wrapped(fmt::format("{} not requeued: {}", records_text(records.count()), requeue_advice(cause)), 2) + '\n';
  return out;
}

std::string target_list_report(const Json& answer) {
  std::size_t width = 4;
  for (const Json& target : answer["targets"].list()) width = std::max(width, target["name"].text().size());
  const auto row = [&](const std::string& name, const std::string& type, const char* required, const std::string& state,
                       const std::string& queued) {
    return fmt::format("{:<{}}  {:<8}  {:<8}  {:<15}  {:>10}\n", name, width, type, required, state, queued);
  };
  std::string out = row("name", "type", "required", "state", "queued");
  for (const Json& target : answer["targets"].list()) {
    const Json& queued = target["waiting_records"];
    out += row(target["name"].text(), target["type"].is_null() ? "-" : target["type"].text(),
               target["required"].flag() ? "yes" : "no", condition_word(target),
               queued.is_null() ? "-" : count_text(queued.count()));
  }
  return out;
}

std::string cleared_report(const Json& answer) {
  std::string out = counted(answer["cleared"].list().size(), "loss alert") + " cleared\n";
  for (const Json& one : answer["cleared"].list())
    out += "  - " + wrapped(one["problem"].text() + ". " + as_sentence(one["safety"].text()), 4) + '\n';
  return out;
}

std::string uplink_report(const Json& uplink) {
  std::string out = wrapped(fmt::format("uplink {} is {}", uplink["name"].text(), uplink_condition_text(uplink)), 2);
  std::vector<std::string> details = uplink_detail_texts(uplink);
  if (!uplink["state_error"].text().empty()) details.push_back(uplink["state_error"].text());
  for (const std::string& detail : details) out += "\n  " + wrapped(detail, 4);
  return out + '\n';
}

std::string uplink_list_report(const Json& answer) {
  std::string out;
  for (const Json& uplink : answer["uplinks"].list()) out += uplink_report(uplink);
  return out.empty() ? "no uplinks are configured; targets may always send\n" : out;
}

std::string opening_cost_text(const Json& budget) {
  if (budget.is_null()) return "";
  const std::string text = "Traffic during the opening counts against the budget.\n";
  if (budget["reserve_bytes"].count() == 0) return text;
  return text + "With --bytes it can also use up the reserve, so that urgent records wait.\n";
}

std::string uplink_open_report(const Json& uplink) {
  std::string out = uplink_report(uplink) + opening_cost_text(uplink["budget"]);
  if (uplink["state"].text() == "open") return out;
  const char* what = uplink["state"].text() == "closed" ? "It still cannot send" : "Other records still wait";
  return out + wrapped(fmt::format("{}; {}.", what, uplink_remedy_text(uplink)), 2) + '\n';
}

const char* safety_headline(const std::string& safety) {
  if (safety == "safe") return "SAFE";
  if (safety == "safe_with_conditions") return "SAFE WITH CONDITIONS";
  return safety == "not_safe" ? "NOT SAFE" : "NOT PROVEN";
}

const char* verdict_word(const std::string& verdict) {
  if (verdict == "passed") return "passed";
  if (verdict == "conditional") return "condition";
  if (verdict == "failed") return "FAILED";
  return verdict == "unproven" ? "UNPROVEN" : "-";
}

}  // namespace

std::string certify_report(const Json& answer) {
  std::string out = fmt::format("target {}: {}\n\n", answer["target"].text(), safety_headline(answer["safety"].text()));
  for (const Json& one : answer["properties"].list()) {
    const std::string begin = fmt::format("{:<17} {:<11}", one["name"].text(), verdict_word(one["verdict"].text()));
    out += begin + wrapped(one["reason"].text(), begin.size()) + '\n';
  }
  out += fmt::format("\n{} in run {}", records_text(answer["records"].count()), answer["run"].text());
  if (!answer["may_be_left"].flag()) return out + "; none remain upstream\n";
  return out +
         ".\nSome may remain at the target. Look for the run id in their key, payload or\nHoldfast-Certification "
         "header.\n";
}

std::string records_text(std::uint64_t count) {
  return counted(count, "record");
}

std::string report_text(std::string_view command, const Json& answer) {
  const Command& row = find_command(command);
  const auto rows = row.area == SpoolArea::quarantine ? quarantine_rows : record_rows;
  switch (row.form) {
    case AnswerForm::status: return status_report(answer);
    case AnswerForm::audit: return audit_report(answer);
    case AnswerForm::records: return list_report(answer, rows(answer["records"]));
    case AnswerForm::record: return opened_report(answer);
    case AnswerForm::verified: return verify_report(answer);
    case AnswerForm::changed: return changed_report(row.done, answer);
    case AnswerForm::targets: return target_list_report(answer);
    case AnswerForm::target: return fmt::format("target {} {}\n", answer["target"].text(), row.done);
    case AnswerForm::uplinks: return uplink_list_report(answer);
    case AnswerForm::uplink: return uplink_report(answer);
    case AnswerForm::opened_uplink: return uplink_open_report(answer);
    case AnswerForm::cleared: return cleared_report(answer);
    default: return escape_json(pretty_json_text(answer)) + '\n';
  }
}

}  // namespace holdfast
