// The oracle_nosql target's status codes, configuration and certification.
#include <algorithm>

#include "forwarder/clients/http/http_config.h"
#include "forwarder/encoding/hex_escape.h"
#include "forwarder/settings/file_keys.h"
#include "forwarder/targets/oracle_nosql/nosql_target.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr Code kNosqlCodes[] = {
    {"login_unavailable", "the store cannot check logins", "start the store, or remove user if it is not secured"},
    {"not_a_nosql_proxy", "not an Oracle NoSQL response", "correct endpoint, or check for a captive portal"},
    {"protocol_unsupported", "the proxy does not support protocol version 4", "upgrade the proxy"},
    {"row_invalid", "the store refuses the row", "check the table's other columns and its indexes"},
    {"session_refused", "the store refuses the session token", "check user, and that all proxies serve one store"},
    {"table_busy", "the table is not ready yet", "", CodeKind::outage},
    {"table_forbidden", "permission denied",
     "grant INSERT_TABLE and READ_TABLE, and DELETE_TABLE for a TTL or certify"},
    {"table_full", "the table has reached its size limit", "raise the limit or delete rows"},
    {"table_mismatch", "the table's columns do not match", "see `holdfast target schema`"},
    {"table_missing", "table not found", "check table and namespace, or create it with `holdfast target schema`"},
};

// The store's limits.
constexpr std::size_t kMaxTableName = 256, kMaxNamespace = 128, kMaxColumnName = 64;
// With a wire key of at most 200 bytes, far below the store's limit of 32,767.
constexpr std::size_t kMaxKeyPrefix = 128;
constexpr std::size_t kMaxUser = 128;
constexpr Nanoseconds kLongestStoreTimeout = std::chrono::seconds(30);  // as in Oracle's SDK

bool is_identifier(std::string_view name, std::size_t max_size, std::string_view marks) {
  return !name.empty() && name.size() <= max_size && ascii_lower(name.front()) >= 'a' &&
         ascii_lower(name.front()) <= 'z' && is_alphanumeric_or(name, marks);
}

const char* table_rule(std::string_view value) {
  return is_identifier(value, kMaxTableName, "_")
             ? nullptr
             : "must be 1 to 256 letters, digits and '_', starting with a letter; set namespace separately";
}

const char* namespace_rule(std::string_view value) {
  return is_identifier(value, kMaxNamespace, "_.")
             ? nullptr
             : "must be 1 to 128 letters, digits, '_' and '.', starting with a letter";
}

const char* column_rule(std::string_view value) {
  return is_identifier(value, kMaxColumnName, "_") ? nullptr
                                                   : "must be 1 to 64 letters, digits and '_', starting with a letter";
}

const char* key_prefix_rule(std::string_view value) {
  return value.empty() || is_printable_word(value, kMaxKeyPrefix, "")
             ? nullptr
             : "must be at most 128 printable ASCII characters, without spaces";
}

const char* user_rule(std::string_view value) {
  return is_printable_word(value, kMaxUser, ":") ? nullptr
                                                 : "must be 1 to 128 printable ASCII characters, without spaces or ':'";
}

const char* nosql_endpoint_rule(std::string_view value) {
  if (const char* fault = http_url_rule(value)) return fault;
  const auto url = parse_http_url(value);
  return url && (url->rest.empty() || url->rest == "/") ? nullptr : "must be like \"https://host:443\", without a path";
}

class NosqlTargetFactory final : public TargetFactory {
 public:
  NosqlTargetFactory(ConfigTable& in, const TargetContext& context) {
    options_.client.user_agent = "holdfast-" + context.name;
    read_required_http_url(in, "endpoint", options_.endpoint, nosql_endpoint_rule);
    if (options_.endpoint.ends_with('/')) options_.endpoint.pop_back();
    NosqlRequests& requests = options_.requests;
    in.required_text("table", requests.table.name, table_rule);
    in.text("namespace", requests.table.name_space, namespace_rule);
    in.text("key_column", requests.table.key_column, column_rule);
    in.text("value_column", requests.table.value_column, column_rule);
    in.text("key_prefix", requests.table.key_prefix, key_prefix_rule);
    read_on_existing(in, requests.on_existing);
    in.flag("sync_replicas", requests.sync_replicas);
    in.text("user", options_.user, user_rule);
    in.text("password_file", options_.password_file, path_rule);
    if (in.has("user") && !in.has("password_file")) in.complain("user", "requires password_file");
    if (in.has("password_file") && !in.has("user")) in.complain("password_file", "requires user");
    read_http_client(in, options_.client, options_.proxy_login_file);
    options_.client.https_only = !options_.endpoint.starts_with("http://");
    // The proxy should give up first, so that its error code arrives.
    requests.timeout_ms = static_cast<std::int32_t>(std::min(options_.client.deadline / 2, kLongestStoreTimeout) /
                                                    std::chrono::milliseconds(1));
    traits_ = {.records_at_once = options_.client.window,
               .ignores_repeats = requests.on_existing != OnExisting::replace};
  }

  std::string address() const override { return http_origin_text(options_.endpoint); }

  void validate(const TargetConfig& target, SourceList /*inputs*/, Findings& findings) const override {
    const KeyLines& lines = target.lines;
    check_http_client(lines, options_.client, options_.proxy_login_file, options_.endpoint, "endpoint", findings);
    if (equal_ignoring_case(options_.requests.table.key_column, options_.requests.table.value_column))
      findings.error(lines, "value_column", "must differ from key_column", "key_column");
    if (options_.client.window > target.window)
      findings.warning(lines, "window", "is less than in_flight, which limits concurrency; raise it", "in_flight");
  }

  void check_environment(const KeyLines& lines, Findings& findings) const override {
    check_tls_files(options_.client, lines, findings);
    check_secret(options_.password_file, "password_file", lines, findings, SecretKind::password);
    check_secret(options_.proxy_login_file, "proxy_login_file", lines, findings, SecretKind::password);
  }

  std::unique_ptr<Target> create() const override { return std::make_unique<NosqlTarget>(options_); }

  CertifiedTarget for_certification(const std::string& /*subject*/) const override {
    CertifiedTarget target = certified_over_http<NosqlTarget>(options_, parse_http_url(options_.endpoint));
    target.readback = make_nosql_readback(options_);
    target.stores_by_key = true;
    return target;
  }

  std::optional<std::string> schema() const override { return nosql_table_ddl(options_.requests.table); }

 private:
  NosqlOptions options_;
};

}  // namespace

TargetType oracle_nosql_target_type() {
  return {"oracle_nosql", parse_target<NosqlTargetFactory>, kNosqlCodes};
}

}  // namespace holdfast
