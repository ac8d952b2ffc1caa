// Records in parts at full size, with the real program on both sides. The runs mostly wait, so they run in parallel.
#include <future>

#include "tests/bench/figures.h"
#include "tests/bench/record_memory.h"
#include "tests/integration/camera_scene.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr const char* kPhotoPath = "/photo/1";
constexpr std::uint64_t kPhotoLinkRate = 200'000, kPhotoCutEvery = 600'000;
constexpr Nanoseconds kPhotoLimit = 15min;

struct PhotoRun {
  double times_its_size = 0, slowest_alarm = 0, slowest_reading = 0;
};

double seconds_of(Nanoseconds time) {
  return std::chrono::duration<double>(time).count();
}

// With cuts, each side is also killed once. An alarm and a reading are posted every five seconds.
PhotoRun send_photo(Transport transport, std::size_t bytes, std::uint64_t cut_every) {
  CameraScene scene({transport, kPhotoLinkRate, cut_every});
  scene.start();
  const std::string photo = random_photo(bytes);
  scene.camera.post(kPhotoPath, photo);
  std::vector<Nanoseconds> posted;
  const Nanoseconds began = system_clock().monotonic();
  for (std::size_t kills = cut_every == 0 ? 2 : 0; !scene.endpoint.gets(kPhotoPath, 5s);) {
    CHECK(system_clock().monotonic() - began < kPhotoLimit);
    if (kills < 2 && scene.link.bytes() > (kills + 1) * bytes / 3) {
      if (++kills == 1) {
        scene.camera.box.kill9();
        scene.camera.start();
      } else {
        scene.gateway.program.kill();
        scene.gateway.start();
      }
    }
    for (const char* kind : {"alarm", "reading"}) scene.camera.post(fmt::format("/{}/{}", kind, posted.size()), "21.5");
    posted.push_back(system_clock().monotonic());
  }
  CHECK(scene.camera.drains() && scene.endpoint.arrival(kPhotoPath).request.body == photo);
  PhotoRun run{static_cast<double>(scene.link.bytes()) / static_cast<double>(bytes)};
  for (std::size_t number = 0; number < posted.size(); ++number) {
    const auto took = [&](const char* kind) {
      return seconds_of(scene.endpoint.arrival(fmt::format("/{}/{}", kind, number)).at - posted[number]);
    };
    run.slowest_alarm = std::max(run.slowest_alarm, took("alarm"));
    run.slowest_reading = std::max(run.slowest_reading, took("reading"));
  }
  return run;
}

// The target fails after the upload has begun. The device is kicked as often as it would try in an hour.
double send_photo_into_an_outage(Transport transport, std::size_t bytes) {
  constexpr int kAttemptsInAnHour = 80;
  CameraScene scene({transport});
  scene.start();
  scene.endpoint.server.stop();
  const std::string photo = random_photo(bytes);
  scene.camera.post(kPhotoPath, photo);
  for (int attempt = 0; attempt < kAttemptsInAnHour; ++attempt) {
    scene.camera.order("kick");
    CHECK(!scene.endpoint.gets(kPhotoPath, 500ms));
  }
  scene.endpoint.server.start();
  CHECK(scene.camera.drains(true) && scene.endpoint.arrival(kPhotoPath).request.body == photo);
  return static_cast<double>(scene.link.bytes()) / static_cast<double>(bytes);
}

std::string figure_name(const char* figure, Transport transport) {
  return fmt::format("{}_{}", figure, transport == Transport::nats ? "nats" : "http");
}

}  // namespace

void measure_photo_link(const Scale& scale) {
  const std::size_t bytes = scale.quick ? 5'000'000 : 20'000'000;
  struct Runs {
    Transport transport;
    std::future<PhotoRun> cut, steady;
    std::future<double> outage;
  };
  std::vector<Runs> all;
  for (const Transport transport : {Transport::nats, Transport::http}) {
    all.push_back({transport, std::async(std::launch::async, send_photo, transport, bytes, kPhotoCutEvery),
                   std::async(std::launch::async, send_photo, transport, bytes, 0),
                   std::async(std::launch::async, send_photo_into_an_outage, transport, bytes)});
  }
  for (Runs& runs : all) {
    const PhotoRun cut = runs.cut.get(), steady = runs.steady.get();
    const auto name = [&](const char* figure) { return figure_name(figure, runs.transport); };
    report(name("photo_cut_bytes"), cut.times_its_size, 1.35, "times its size");
    report(name("photo_steady_bytes"), steady.times_its_size, 1.02, "times its size");
    report(name("photo_outage_bytes"), runs.outage.get(), 1.02, "times its size");
    report(name("photo_alarm_latency"), std::max(cut.slowest_alarm, steady.slowest_alarm), 15, "s");
    report(name("photo_reading_latency"), std::max(cut.slowest_reading, steady.slowest_reading), 15, "s");
  }
}

// The device is restarted after it has stored the record, so that its peak is that of sending.
void measure_photo_memory(const Scale& /*scale*/) {
  constexpr std::size_t kBytes = 60'000'000;
  constexpr double kLimit = memory_limit_for(kBytes);
  for (const Transport transport : {Transport::nats, Transport::http}) {
    CameraScene scene({transport});
    scene.camera.start();
    const std::string photo = random_photo(kBytes);
    scene.camera.post(kPhotoPath, photo);
    report(figure_name("photo_intake_memory", transport), peak_mebibytes_of(scene.camera.box.pid()), kLimit, "MiB");
    CHECK(scene.camera.box.terminate() == 0);
    scene.start();
    CHECK(scene.camera.drains() && scene.endpoint.arrival(kPhotoPath).request.body == photo);
    report(figure_name("photo_device_memory", transport), peak_mebibytes_of(scene.camera.box.pid()), kLimit, "MiB");
    report(figure_name("photo_gateway_memory", transport), peak_mebibytes_of(scene.gateway.program.pid()), kLimit,
           "MiB");
  }
}

}  // namespace holdfast
