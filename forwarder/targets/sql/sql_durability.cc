#include "forwarder/targets/sql/sql_durability.h"

#include <fmt/format.h>

#include <map>

#include "forwarder/targets/sql/sql_refusal.h"

namespace holdfast {
namespace {

using Settings = std::map<std::string, std::string>;

// Hardened servers hide pg_settings and pg_proc. PostgreSQL 17 gave pg_logical_emit_message a fourth, optional
// argument.
constexpr const char* kAskPostgres =
    "SELECT n, current_setting(n) FROM unnest('{fsync,full_page_writes,synchronous_standby_names}'::text[]) n"
    " UNION ALL SELECT 'may_log', (has_function_privilege('pg_advisory_xact_lock(int,int)', 'EXECUTE')"
    " AND has_function_privilege('hashtext(text)', 'EXECUTE')"
    " AND has_function_privilege(coalesce(to_regprocedure('pg_logical_emit_message(bool,text,text)'),"
    " to_regprocedure('pg_logical_emit_message(bool,text,text,bool)')), 'EXECUTE'))::text";

constexpr const char* kAskMysql =
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('innodb_flush_log_at_trx_commit', 'innodb_flush_method',"
    " 'innodb_doublewrite', 'log_bin', 'sync_binlog', 'rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled')";

// Empty if the server refuses to answer.
Result<Settings> read_settings(SqlDialect dialect, SqlConnection& connection, const char* statement) {
  const auto answer = connection.run(statement, {});
  if (!answer.ok()) return answer.error();
  Settings settings;
  if (const auto* refusal = std::get_if<SqlRefusal>(&*answer)) {
    if (meaning_of(dialect, *refusal, {}).blame == SqlBlame::session) return session_error(dialect, *refusal);
    return settings;
  }
  for (const auto& row : std::get<SqlRows>(*answer).rows) {
    if (row.size() == 2 && row[0]) settings[*row[0]] = row[1].value_or("");
  }
  return settings;
}

RetentionFinding weak_setting(const char* name, std::string_view state, std::string_view remedy) {
  return {Risk::weak, name,
          fmt::format("{} is {}, so a crash of the database or its host can lose confirmed records; set it to {}", name,
                      state, remedy)};
}

SqlDurability judge_postgres(Settings settings) {
  SqlDurability durability;
  for (const char* name : {"fsync", "full_page_writes"}) {
    if (settings[name] == "off") durability.findings.push_back(weak_setting(name, "off", "on"));
  }
  if (settings["may_log"] == "true") {
    durability.guard = DuplicateGuard::log_message;
  } else if (!settings["synchronous_standby_names"].empty()) {
    durability.findings.push_back(
        {Risk::weak, "duplicate_durability",
         "duplicates cannot wait for the synchronous standby, so a failover can lose them; "
         "grant the user EXECUTE on pg_logical_emit_message, pg_advisory_xact_lock and hashtext"});
  }
  return durability;
}

SqlDurability judge_mysql(Settings settings) {
  SqlDurability durability;
  auto& findings = durability.findings;
  if (const std::string& flush = settings["innodb_flush_log_at_trx_commit"]; flush == "0" || flush == "2")
    findings.push_back(weak_setting("innodb_flush_log_at_trx_commit", flush, "1"));
  if (settings["innodb_flush_method"] == "nosync")
    findings.push_back(weak_setting("innodb_flush_method", "nosync", "O_DIRECT or fsync"));
  if (settings["innodb_doublewrite"] == "OFF") findings.push_back(weak_setting("innodb_doublewrite", "OFF", "ON"));
  if (settings["log_bin"] != "ON") return durability;
  if (settings["sync_binlog"] != "1") findings.push_back(weak_setting("sync_binlog", "not 1", "1"));
  if (settings["rpl_semi_sync_master_enabled"] == "ON" || settings["rpl_semi_sync_source_enabled"] == "ON") {
    durability.guard = DuplicateGuard::replica_status;
    findings.push_back({Risk::note, "semi_synchronous",
                        "semi-synchronous replication confirms commits without a replica after its timeout; a failover "
                        "can then lose them"});
  }
  return durability;
}

}  // namespace

Result<SqlDurability> read_durability(SqlDialect dialect, SqlConnection& connection) {
  const bool postgres = dialect == SqlDialect::postgres;
  auto settings = read_settings(dialect, connection, postgres ? kAskPostgres : kAskMysql);
  if (!settings.ok()) return settings.error();
  const char* const essential = postgres ? "fsync" : "innodb_flush_log_at_trx_commit";
  if (!settings->contains(essential)) {
    return SqlDurability{
        {{Risk::unverified, "durability",
          fmt::format("durability is not verified: the server does not show {} to this user", essential)}}};
  }
  return postgres ? judge_postgres(*std::move(settings)) : judge_mysql(*std::move(settings));
}

// Some session is always waiting on a busy server, so acknowledgements that keep arriving count as well.
Result<bool> replicas_acknowledge(SqlConnection& connection) {
  std::string acknowledged;
  for (const bool again : {false, true}) {
    auto status = read_settings(SqlDialect::mysql, connection, "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_%'");
    if (!status.ok()) return status.error();
    const std::string prefix =
        status->contains("Rpl_semi_sync_source_status") ? "Rpl_semi_sync_source_" : "Rpl_semi_sync_master_";
    const auto value = [&](const char* name) { return (*status)[prefix + name]; };
    if (value("status") != "ON") return true;  // a new commit would not wait either
    if (value("clients") == "0") return false;
    if (value("wait_sessions") == "0" || (again && value("yes_tx") != acknowledged)) return true;
    acknowledged = value("yes_tx");
  }
  return false;
}

}  // namespace holdfast
