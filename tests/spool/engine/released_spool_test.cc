// The spools in tests/fixtures, on the simulated disk: each drains where it lies, also on a full disk.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>

#include "crypto/key_slot.h"
#include "spool/fs/path.h"
#include "spool/sizing.h"
#include "tests/spool/engine/pack_world.h"
#include "tests/support/paths.h"
#include "tests/support/program.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

struct Fixture {
  const char* name;
  std::size_t pending;
  std::size_t finished_names = 0;  // of records that were finished just before a kill
  std::size_t converted_names = 0;
};

constexpr std::array kFixtures{
    Fixture{"format-v1", 20},
    Fixture{"format-v2", 20},
    Fixture{"device-0.2.0", 60},
    Fixture{"device-0.3.0", 60},
    Fixture{"held-0.3.0", 3},
    Fixture{"parts-0.3.0", 1},
    Fixture{"renamed-0.3.0", 17},
    Fixture{"state-0.3.0", 10},
    Fixture{"stopped-0.3.0", 3},
    Fixture{"nats-0.4.0+b41d1449", 20},
    Fixture{"device-0.4.0+b41d1449", 60},
    Fixture{"renamed-0.4.0+b41d1449", 17},
    Fixture{"half-delivered-stopped-0.4.0+b41d1449", 116, 0, 115},
    Fixture{"half-delivered-killed-0.4.0+b41d1449", 70, 48, 66},
    Fixture{"half-delivered-stopped-0.5.0+a5d84413", 116},
    Fixture{"inventory-0.5.0+a5d84413", 15},
    Fixture{"pieces-0.6.0+c5dd74e3", 2},
    Fixture{"relay-0.6.0+c5dd74e3", 1},
    Fixture{"repairs-0.7.0", 1},
    Fixture{"scope-0.7.0", 2},
};

void copy_with_links(const std::string& directory, SimulatedFileSystem& fs) {
  std::map<ino_t, std::string> first_names;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
    const std::string path = entry.path().lexically_relative(directory);
    struct stat info{};
    ASSERT_EQ(::stat(entry.path().c_str(), &info), 0);
    const std::string& first = first_names.try_emplace(info.st_ino, path).first->second;
    if (entry.is_directory()) {
      fs.plant_directory(path);
    } else if (first == path) {
      fs.plant(path, as_bytes(file_text(entry.path())));
    } else {
      ASSERT_TRUE((*fs.open_directory(parent_path(path)))->link(last_name(first), last_name(path)).ok());
    }
  }
  ASSERT_TRUE(fs.sync_all().ok());
}

void unpack(const std::string& name, PackWorld& world) {
  const TemporaryDirectory directory;
  const std::string archive = source_dir() + "/tests/fixtures/" + name + ".tar.xz";
  ASSERT_EQ(run_program({"tar", "-xJf", archive, "-C", directory.path(), "spool.key", "state/spool"}).code, 0);
  copy_with_links(directory / "state/spool", world.fs);
  world.key = parse_key_file(file_text(directory / "spool.key")).value_or(SecretKey::random());
  world.options.site.clear();
  world.options.journal_bytes = stored_journal_bytes(world.fs);
}

// Delivers to every target. Returns the envelopes by key.
std::map<std::string, Envelope> drain_all_targets(PackWorld& world) {
  std::map<std::string, Envelope> received;
  for (const TargetStatus& target : world.spool->status().targets) {
    const std::vector<DueRecord> due = world.due_for(target.number);
    for (const DueRecord& record : due) received.emplace(record.key, record.envelope);
    EXPECT_EQ(world.deliver(target.number), std::ssize(due));
  }
  EXPECT_TRUE(world.remove_names()) << world.last_error;
  const AuditReport audit = *world.spool->audit();
  EXPECT_TRUE(audit.balanced());
  EXPECT_EQ(audit.lost + audit.in_custody, 0U);
  EXPECT_TRUE(world.close() && world.fs.files("records/").empty());
  return received;
}

class ReleasedSpool : public testing::TestWithParam<Fixture> {};

TEST_P(ReleasedSpool, DrainsWhole_OnAFullDisk_AndBesideNewPacks) {
  PackWorld mixed;
  ASSERT_NO_FATAL_FAILURE(unpack(GetParam().name, mixed));
  PackWorld full;
  full.copy_from(mixed);
  full.fill_disk();
  ASSERT_TRUE(full.open()) << full.last_error;
  std::map<std::string, Envelope> expected = drain_all_targets(full);
  EXPECT_EQ(expected.size(), GetParam().pending);
  EXPECT_EQ(full.version("manifest.0"), 7);

  std::map<std::string, Bytes> old_files;
  for (const std::string& name : mixed.names()) old_files[name] = mixed.fs.bytes(name);
  ASSERT_TRUE(mixed.start() && mixed.put(1001, 20) && mixed.pass(2s) && mixed.restart()) << mixed.last_error;
  EXPECT_FALSE(mixed.packs().empty());
  EXPECT_EQ(std::erase_if(old_files, [&](const auto& file) { return !mixed.fs.there(file.first); }),
            GetParam().finished_names);
  // Only a pack from which records were removed is converted (R244). The drain below compares its records.
  const auto is_converted = [&](const auto& file) { return mixed.fs.bytes(file.first) != file.second; };
  EXPECT_EQ(std::ranges::count_if(old_files, is_converted), GetParam().converted_names);
  for (const std::uint64_t number : PackWorld::range(1001, 1020))
    expected.emplace(mixed.message(number).identity.key, mixed.message(number).envelope);
  EXPECT_EQ(drain_all_targets(mixed), expected);
}

// Returns whether the start ended before that step.
bool start_with_power_cut(const PackWorld& released, bool is_full, std::uint64_t step, std::size_t pending) {
  PackWorld world(step);
  world.copy_from(released);
  if (is_full) world.fill_disk();
  world.fs.fail_at(world.fs.steps() + step, {FaultKind::power_cut, true, false});
  const auto started = Spool::open(world.fs, world.clock, world.options, world.key).ok();
  const bool was_cut = world.fs.power_is_off();
  world.lose_power(step);
  EXPECT_TRUE(started || was_cut);
  EXPECT_TRUE(!started || (world.version("manifest.0") == 7 && world.version("manifest.1") == 7));
  EXPECT_TRUE(world.open()) << world.last_error;
  if (testing::Test::HasFailure()) return true;
  EXPECT_EQ(drain_all_targets(world).size(), pending);
  return !was_cut;
}

TEST(VersionRaise, PowerLossAtEveryStep_LosesNothing_AndNoRunBeginsWithTheOldVersion) {
  PackWorld released;
  ASSERT_NO_FATAL_FAILURE(unpack("stopped-0.3.0", released));
  ASSERT_LT(released.version("manifest.0"), 7);
  for (const bool is_full : {false, true}) {
    for (std::uint64_t step = 1;; ++step) {
      SCOPED_TRACE(testing::Message() << "step " << step << (is_full ? " on a full disk" : ""));
      if (start_with_power_cut(released, is_full, step, 3)) break;
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Fixtures, ReleasedSpool, testing::ValuesIn(kFixtures), [](const auto& fixture) {
  std::string name = fixture.param.name;
  std::ranges::replace_if(name, [](char letter) { return letter == '-' || letter == '.' || letter == '+'; }, '_');
  return name;
});

}  // namespace
}  // namespace holdfast
