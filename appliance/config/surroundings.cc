#include "appliance/config/surroundings.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "appliance/config/key_file.h"
#include "forwarder/clients/nats/nkey_file.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/file_system.h"
#include "spool/fs/path.h"

namespace holdfast {
namespace {

void check_key(const Config& config, Findings& findings) {
  const bool elsewhere = !config.key.credential.empty() && std::getenv("CREDENTIALS_DIRECTORY") == nullptr;
  if (elsewhere) return;  // only the service is given it
  const std::string spool = spool_directory(config);
  struct stat facts {};
  const uid_t owner = ::stat(spool.c_str(), &facts) == 0 ? facts.st_uid : ::geteuid();
  const auto key = read_key(config.key, owner);
  if (key.ok()) return;
  const char* name = config.key.file.empty() ? "credential" : "key_file";
  // Another user's to read, perhaps: this one cannot tell.
  const bool hidden = !config.key.file.empty() && ::access(config.key.file.c_str(), R_OK) != 0 && errno == EACCES;
  if (hidden) return findings.warning(config.spool_lines, name, key.error().text);
  findings.error(config.spool_lines, name, key.error().text);
}

void check_file(const std::string& path, const char* key, const KeyLines& lines, Findings& findings) {
  if (path.empty() || ::access(path.c_str(), R_OK) == 0) return;
  findings.warning(lines, key, path + " cannot be read: " + std::strerror(errno));
}

void check_address(const NatsAddress& address, const KeyLines& lines, Findings& findings) {
  check_file(address.creds_file, "creds_file", lines, findings);
  check_file(address.nkey_file, "nkey_file", lines, findings);
  if (::access(address.creds_file.c_str(), R_OK) == 0 && !holds_credentials(address.creds_file))
    findings.error(lines, "creds_file", address.creds_file + " holds no user's credentials (JWT and seed)");
  if (::access(address.nkey_file.c_str(), R_OK) == 0 && !public_key_of_seed_file(address.nkey_file))
    findings.error(lines, "nkey_file", address.nkey_file + " holds no seed of a user");
  check_file(address.tls_ca, "tls_ca", lines, findings);
  check_file(address.tls_cert, "tls_cert", lines, findings);
  check_file(address.tls_key, "tls_key", lines, findings);
}

void check_secret(const std::string& path, const char* key, const KeyLines& lines, Findings& findings) {
  check_file(path, key, lines, findings);
  if (path.empty() || ::access(path.c_str(), R_OK) != 0 || SecretFile(path).read().ok()) return;
  findings.error(lines, key, path + " holds no single line of printable characters");
}

void check_http(const HttpTargetOptions& http, const KeyLines& lines, Findings& findings) {
  check_file(http.client.tls_ca, "tls_ca", lines, findings);
  check_file(http.client.tls_cert, "tls_cert", lines, findings);
  check_file(http.client.tls_key, "tls_key", lines, findings);
  check_secret(http.bearer_file, "bearer_file", lines, findings);
  check_secret(http.basic_file, "basic_file", lines, findings);
  for (const Header& header : http.header_files) check_secret(header.value, "header_files", lines, findings);
  check_secret(http.proxy_login_file, "proxy_login_file", lines, findings);
}

void check_server(const SqlServer& server, const KeyLines& lines, Findings& findings) {
  check_file(server.password_file, "password_file", lines, findings);
  check_file(server.tls_ca, "tls_ca", lines, findings);
  check_file(server.tls_cert, "tls_cert", lines, findings);
  check_file(server.tls_key, "tls_key", lines, findings);
}

void check_s3(const S3TargetOptions& s3, const KeyLines& lines, Findings& findings) {
  check_file(s3.client.tls_ca, "tls_ca", lines, findings);
  check_file(s3.client.tls_cert, "tls_cert", lines, findings);
  check_file(s3.client.tls_key, "tls_key", lines, findings);
  check_secret(s3.proxy_login_file, "proxy_login_file", lines, findings);
  check_file(s3.credentials_file, "credentials_file", lines, findings);
  if (::access(s3.credentials_file.c_str(), R_OK) != 0) return;
  if (S3CredentialsFile(s3.credentials_file, s3.profile).refresh().ok()) return;
  findings.error(
      lines, "credentials_file",
      s3.credentials_file + " holds no aws_access_key_id and aws_secret_access_key under [" + s3.profile + "]");
}

// The directory, or the nearest above it that is there.
std::string nearest(std::string path) {
  struct stat facts {};
  while (path.size() > 1 && ::stat(path.c_str(), &facts) != 0) path = parent_path(path);
  return path.empty() ? "/" : path;
}

void check_room(const Config& config, Findings& findings) {
  const auto files = open_posix_file_system(nearest(spool_directory(config)));
  if (!files) return;
  const auto space = (*files)->space();
  if (!space) return;
  const SpoolLimits& limits = config.spool.limits;
  const KeyLines& lines = config.spool_lines;
  if (!space->safe && !config.spool.allow_unsafe_fs)
    findings.warning(config.appliance.lines, "state_dir",
                     "is on " + space->type +
                         ", whose syncs cannot be believed; `run` will refuse it without allow_unsafe_fs = true" +
                         lines.beside("allow_unsafe_fs"));
  if (limits.max_bytes + limits.min_free_bytes > space->total_bytes)
    findings.warning(lines, "max_bytes",
                     "with min_free_bytes is more than the file system has, " + bytes_text(space->total_bytes) +
                         "; the disk will be full first");
  if (space->total_inodes != 0 && limits.max_records > space->total_inodes)
    findings.warning(lines, "max_records",
                     "is more than the file system has inodes, " + count_text(space->total_inodes) +
                         "; each waiting record takes one");
}

}  // namespace

void check_surroundings(const Config& config, Findings& findings) {
  check_key(config, findings);
  check_room(config, findings);
  for (const SourceConfig& source : config.sources) check_address(source.address, source.lines, findings);
  for (const TargetConfig& target : config.targets) {
    if (const auto* nats = std::get_if<NatsTargetConfig>(&target.settings))
      check_address(nats->address, target.lines, findings);
    if (const auto* file = std::get_if<FileTargetConfig>(&target.settings))
      check_file(file->directory, "directory", target.lines, findings);
    if (const auto* http = std::get_if<HttpTargetConfig>(&target.settings))
      check_http(http->options, target.lines, findings);
    if (const auto* sql = std::get_if<SqlTargetConfig>(&target.settings))
      check_server(sql->server, target.lines, findings);
    if (const auto* s3 = std::get_if<S3TargetConfig>(&target.settings)) check_s3(s3->options, target.lines, findings);
  }
}

}  // namespace holdfast
