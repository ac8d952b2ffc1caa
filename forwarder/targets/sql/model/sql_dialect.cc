#include "forwarder/targets/sql/model/sql_dialect.h"

#include <fmt/format.h>

namespace holdfast {

Result<SqlSettings> read_settings(const SqlDialect& dialect, SqlConnection& connection, const char* statement) {
  const auto answer = connection.run(statement, {});
  if (!answer.ok()) return answer.error();
  SqlSettings settings;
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

Result<SqlDurability> read_durability(const SqlDialect& dialect, SqlConnection& connection) {
  if (const char* setting = connection.refused_commit_setting()) {
    return SqlDurability{{{Risk::unverified, "durability",
                           fmt::format("durability is not verified: the server does not let this user set {}, so its "
                                       "own setting decides whether a commit waits for the disk",
                                       setting)}}};
  }
  if (dialect.traits().settings_query == nullptr) return dialect.judge_durability({});
  auto settings = read_settings(dialect, connection, dialect.traits().settings_query);
  if (!settings.ok()) return settings.error();
  const char* const essential = dialect.traits().essential_setting;
  if (!settings->contains(essential)) {
    return SqlDurability{
        {{Risk::unverified, "durability",
          fmt::format("durability is not verified: the server does not show {} to this user", essential)}}};
  }
  return dialect.judge_durability(*std::move(settings));
}

}  // namespace holdfast
