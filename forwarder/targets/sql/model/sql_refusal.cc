#include "forwarder/targets/sql/model/sql_refusal.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "forwarder/certificate_fault.h"
#include "forwarder/code.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"

namespace holdfast {
namespace {

const SqlRule* find_rule(const SqlDialect& dialect, const SqlRefusal& refusal) {
  for (const SqlRule& rule : dialect.traits().rules) {
    if (rule.number != 0 ? rule.number == refusal.number : refusal.state.starts_with(rule.state)) return &rule;
  }
  return nullptr;
}

SqlMeaning classify(const SqlDialect& dialect, const SqlRefusal& refusal, const std::vector<std::string>& written) {
  const SqlRule* rule = find_rule(dialect, refusal);
  // Whatever it is, it may be one record's.
  if (rule == nullptr) return {SqlBlame::one, hold_lane("unknown_error")};
  const auto is_named = [&](const std::string& column) { return catalog_name(dialect, column) == refusal.column; };
  if (refusal.state == "23502" && !refusal.column.empty() && std::ranges::none_of(written, is_named))
    return {SqlBlame::all, hold_lane("column_mismatch")};
  // PostgreSQL has no code of its own for a row that no partition takes; it names no constraint then.
  if (refusal.state == "23514" && refusal.constraint.empty()) return {SqlBlame::one, retry("no_partition")};
  SqlMeaning meaning{rule->blame, {rule->kind, rule->reason, rule->code, std::nullopt, {}}};
  if (rule->kind == OutcomeKind::rejected) meaning.outcome.words = refusal.words;
  return meaning;
}

std::string numbered_error(const SqlDialect& dialect, int number) {
  return fmt::format(fmt::runtime(dialect.traits().error_format), number);
}

}  // namespace

SqlMeaning meaning_of(const SqlDialect& dialect, const SqlRefusal& refusal, const std::vector<std::string>& written,
                      const std::string& last_serial) {
  SqlMeaning meaning = dialect.is_exhausted_serial(refusal, last_serial)
                           ? SqlMeaning{SqlBlame::one, hold_lane("sequence_exhausted")}
                           : classify(dialect, refusal, written);
  meaning.outcome =
      explained(std::move(meaning.outcome), refusal.number != 0 ? numbered_error(dialect, refusal.number)
                                                                : "SQLSTATE " + refusal.state.substr(0, 5));
  return meaning;
}

Outcome explained(Outcome outcome, std::string context) {
  return with_response(with_detail(std::move(outcome), ""), {.error = std::move(context)}, ": ");
}

Error session_error(const SqlDialect& dialect, const SqlRefusal& refusal) {
  const SqlRule* rule = find_rule(dialect, refusal);
  const char* code = rule == nullptr ? "" : rule->code;
  const std::string state = refusal.state.empty() ? "(none)" : refusal.state;
  std::string text =
      "the server returned " + (refusal.number != 0 ? numbered_error(dialect, refusal.number) : "error " + state);
  if (std::string_view(code) == kCertificateRefused)
    text += ", " + certificate_fault_text(CertificateFault::unknown);
  else if (*code != '\0')
    text.append(": ").append(code_text(code));
  return coded_error(ErrorKind::unavailable, code, text);
}

Result<SqlRows> run_or_fail(const SqlDialect& dialect, SqlConnection& connection, const std::string& statement,
                            std::span<const SqlValue> values) {
  auto answer = connection.run(statement, values);
  if (!answer.ok()) return answer.error();
  if (const auto* refusal = std::get_if<SqlRefusal>(&*answer)) return session_error(dialect, *refusal);
  return std::get<SqlRows>(*std::move(answer));
}

}  // namespace holdfast
