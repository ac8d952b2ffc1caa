// A record of 60 MB on sticks of 25 MB: the trips, the bytes and the memory until it has arrived whole.
#include <fmt/format.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <random>

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/record_memory.h"
#include "tests/support/appliance.h"
#include "tests/support/net/free_port.h"
#include "tests/support/net/http_connection.h"
#include "tests/support/paths.h"
#include "tests/support/patience.h"
#include "tests/support/servers/http_stub.h"

namespace holdfast {
namespace {

constexpr std::size_t kStickRecordBytes = 60'000'000;
constexpr int kStickTrips = 3, kMostStickTrips = 10;

// Unless `answers_return`, each trip is made with a new stick.
void carry_large_record(const std::string& name, const std::string& directory, bool answers_return) {
  std::string photo(kStickRecordBytes, '\0');
  std::mt19937 random(1);
  for (char& byte : photo) byte = static_cast<char>(random());
  std::atomic<bool> arrived = false;
  std::atomic<pid_t> unloader = 0;
  std::atomic<double> unload_peak = 0;  // when it has sent the record, and waits for the response
  HttpStub endpoint([&](const StubRequest& request) {
    if (request.body != photo) return StubAnswer();
    unload_peak = peak_mebibytes_of(unloader);
    arrived = true;
    return StubAnswer();
  });
  std::filesystem::create_directories(directory);
  const std::string hub = directory + "/gateway.toml";
  for (const char* key : {"/gateway.key", "/device.key"})
    CHECK(run_program({holdfast_binary(), "keygen", "--pair", directory + key}).code == 0);
  std::string key;
  std::ifstream(directory + "/device.key.pub") >> key;
  std::ofstream(directory + "/devices") << key << " test >\n";
  std::ofstream(hub) << fmt::format(
      "[gateway]\nkey_files = [\"gateway.key\"]\ndevices = \"devices\"\n"
      "[[target]]\nname = \"api\"\ntype = \"http\"\nurl = \"{}\"\n",
      endpoint.url());
  const int port = free_port();
  Appliance box(holdfast_binary(),
                {fmt::format("[[source]]\nname = \"in\"\ntype = \"http\"\nlisten = \"127.0.0.1:{0}\"\n"
                             "max_body_bytes = \"60MiB\"\n"
                             "[[target]]\nname = \"hub\"\ntype = \"gateway\"\ngateway_key = \"{1}/gateway.key.pub\"\n"
                             "key_file = \"{1}/device.key\"\n",
                             port, directory)});
  box.start();
  CHECK(eventually([&] { return HttpConnection(port).exchange(post_request("/photo", photo)).status / 100 == 2; }));
  // So that its peak is that of loading.
  CHECK(box.terminate() == 0);
  box.start();

  int trips = 0;
  std::uint64_t bytes = 0;
  std::string stick;
  for (; !arrived && trips < kMostStickTrips; ++trips) {
    stick = fmt::format("{}/stick{}", directory, answers_return ? 0 : trips);
    std::filesystem::create_directory(stick);
    CHECK(run_program({holdfast_binary(), "carry", "prepare", stick}).code == 0);
    const ProgramAnswer loaded = box.command({"carry", "load", stick, "--max-size", "25MB", "--json"});
    bytes += parse_json(loaded.out).value_or(Json())["loaded_bytes"].count();
    Program unload;
    unload.start({holdfast_binary(), "carry", "unload", stick, "--config", hub}, {hub + ".log", hub + ".log"});
    unloader = unload.pid();
    CHECK(unload.wait(std::chrono::minutes(2)) == 0);
  }
  CHECK(arrived && box.command({"carry", "load", stick}).code == 0);
  CHECK(eventually([&] { return box.status()["backlog"]["records"].count() == 0; }));
  report(name + "_trips", trips, kStickTrips, "trips");
  report(name + "_bytes", static_cast<double>(bytes), kStickRecordBytes, "bytes");
  report(name + "_device_memory", peak_mebibytes_of(box.pid()), memory_limit_for(kStickRecordBytes), "MiB");
  report(name + "_unload_memory", unload_peak, memory_limit_for(kStickRecordBytes), "MiB");
}

}  // namespace

void measure_stick_parts(const Scale& scale) {
  carry_large_record("stick_parts", scale.directory + "/round-trips", true);
  carry_large_record("stick_parts_one_way", scale.directory + "/one-way", false);
}

}  // namespace holdfast
