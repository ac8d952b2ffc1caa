// How many readings never arrive after 16 KiB of a full pack were overwritten, and whether a repair is reported.
#include <algorithm>
#include <filesystem>
#include <fstream>

#include "spool/base/check.h"
#include "tests/bench/figures.h"
#include "tests/bench/line_device.h"

namespace holdfast {
namespace {

std::vector<Figure> damage_each_position(const std::string& program) {
  constexpr std::uint64_t kRecords = 3'000, kFlashPage = 16'384, kBlock = 4096;
  std::uint64_t most_missing = 0, unreported = 0, size = kFlashPage;
  for (std::uint64_t offset = 0; offset + kFlashPage <= size; offset += kBlock) {
    LineDevice device(program, {});
    Appliance& box = device.box();
    CHECK(device.post(kRecords) == kRecords && box.terminate() == 0);
    const std::string pack = std::ranges::max(
        box.record_files(), {}, [](const std::string& name) { return std::filesystem::hard_link_count(name); });
    size = std::filesystem::file_size(pack);
    std::fstream file(pack, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(offset)) << std::string(kFlashPage, '\xff');
    file.close();
    CHECK(file.good());

    device.link_up();
    box.start();
    device.wait_until_drained();
    CHECK(device.arrived() < kRecords || device.has_each_arrived_once());
    most_missing = std::max(most_missing, kRecords - device.arrived());
    if (json_text(box.status()["notices"]).find("repaired") == std::string::npos) ++unreported;
  }
  return {{"damage_lost", static_cast<double>(most_missing), 0, "records"},
          {"damage_unreported", static_cast<double>(unreported), 0, "positions"}};
}

}  // namespace

void measure_damage(const Scale& scale) {
  report_rounds(scale, 1, damage_each_position);
}

}  // namespace holdfast
