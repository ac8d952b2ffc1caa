// MinIO, SeaweedFS or Garage on free loopback ports, from the program that tests/interop/servers.sh has installed.
#pragma once

#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "crypto/digest.h"
#include "forwarder/targets/s3/s3_bucket.h"
#include "tests/support/net/free_port.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {

// One signed request without a body. The status is 0 if no response came.
inline HttpResponse ask_object_store(const S3Place& place, const S3Credentials& login, const char* method,
                                     const std::string& key, std::string_view query = "",
                                     std::vector<Header> headers = {}) {
  HttpClientOptions options;
  options.https_only = false;
  options.response_bytes = 64U << 20U;
  S3Bucket bucket(place, system_clock());
  const auto response = HttpClient(options).exchange(
      bucket.request(method, key, login, std::move(headers), {}, to_hex(sha256(ByteView())), query));
  return response.ok() ? *response : HttpResponse();
}

class ObjectStore {
 public:
  enum class Kind : std::uint8_t { minio, seaweedfs, garage };
  static constexpr const char* kBucket = "records";

  // Returns once the bucket takes objects.
  ObjectStore(Kind kind, const std::string& program) {
    if (kind == Kind::garage) login_ = {"GK" + std::string(24, '1'), std::string(64, '2'), ""};
    std::filesystem::create_directory(directory_ / "data");
    std::ofstream(credentials_file()) << fmt::format("[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
                                                     login_.access_key, login_.secret);
    server_.start(command_of(kind, program), {log(), log()},
                  {"MINIO_ROOT_USER=" + login_.access_key, "MINIO_ROOT_PASSWORD=" + login_.secret, "MINIO_UPDATE=off",
                   "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off"});
    const auto is_ready = [&] {
      (void)ask("PUT", "");
      return ask("PUT", "ready").status == 200 && ask("DELETE", "ready").status == 204;
    };
    const bool started = eventually(is_ready, kPatience, std::chrono::milliseconds(200));
    if (!started) fmt::print(stderr, "{}\n", file_text(log()));
    CHECK(started);
  }

  int port() const { return port_; }
  std::string url() const { return fmt::format("http://127.0.0.1:{}", port_); }
  const S3Credentials& login() const { return login_; }
  std::string credentials_file() const { return directory_ / "credentials"; }

  HttpResponse ask(const char* method, const std::string& key, std::vector<Header> headers = {}) const {
    return ask_object_store({url(), kBucket}, login_, method, key, "", std::move(headers));
  }

 private:
  std::string log() const { return directory_ / "server.log"; }
  std::vector<std::string> command_of(Kind kind, const std::string& program) const {
    if (kind == Kind::garage) return garage_command(program);
    return kind == Kind::minio ? minio_command(program) : seaweedfs_command(program);
  }
  // Garage gets its layout and its keys from commands, which wait until it runs.
  std::vector<std::string> garage_command(const std::string& program) const {
    const std::string config = directory_ / "garage.toml";
    std::ofstream(config) << fmt::format(
        "metadata_dir = '{0}'\ndata_dir = '{1}'\ndb_engine = 'sqlite'\nreplication_factor = 1\n"
        "rpc_bind_addr = '127.0.0.1:{2}'\nrpc_public_addr = '127.0.0.1:{2}'\nrpc_secret = '{3}'\n"
        "[s3_api]\ns3_region = 'us-east-1'\napi_bind_addr = '127.0.0.1:{4}'\n",
        directory_ / "meta", directory_ / "data", free_port(), login_.secret, port_);
    constexpr const char* kScript = R"sh(
      export GARAGE_CONFIG_FILE="$1"
      {
        until "$0" status; do kill -0 $$ || exit; sleep 0.1; done
        "$0" layout assign -z here -c 1G "$("$0" node id -q | cut -c-16)" && "$0" layout apply --version 1 &&
          "$0" key import --yes "$2" "$3" && "$0" key allow --create-bucket "$2"
      } &
      exec "$0" server)sh";
    return {"/bin/sh", "-c", kScript, program, config, login_.access_key, login_.secret};
  }
  std::vector<std::string> minio_command(const std::string& program) const {
    return {program,
            "server",
            "--address",
            fmt::format("127.0.0.1:{}", port_),
            "--certs-dir",
            directory_ / "certs",
            directory_ / "data"};
  }
  std::vector<std::string> seaweedfs_command(const std::string& program) const {
    std::ofstream(directory_ / "s3.json")
        << fmt::format(R"({{"identities": [{{"name": "tester", "actions": ["Admin", "Read", "Write", "List"],)"
                       R"( "credentials": [{{"accessKey": "{}", "secretKey": "{}"}}]}}]}})",
                       login_.access_key, login_.secret);
    std::vector<std::string> command{program,
                                     "-logtostderr",
                                     "server",
                                     "-s3",
                                     "-ip=127.0.0.1",
                                     "-ip.bind=127.0.0.1",
                                     "-master.telemetry=false",
                                     "-master.volumeSizeLimitMB=256",
                                     "-volume.max=32",
                                     "-s3.port.iceberg=0",
                                     "-dir=" + directory_ / "data",
                                     "-s3.config=" + directory_ / "s3.json",
                                     "-s3.localSocket=" + directory_ / "s3.sock",
                                     "-filer.localSocket=" + directory_ / "filer.sock",
                                     fmt::format("-s3.port={}", port_)};
    for (const char* option : {"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
                               "filer.port.grpc", "s3.port.grpc"})
      command.push_back(fmt::format("-{}={}", option, free_port()));
    return command;
  }

  const TemporaryDirectory directory_;
  S3Credentials login_{"tester", "test-password", ""};
  const int port_ = free_port();
  Program server_;
};

}  // namespace holdfast
