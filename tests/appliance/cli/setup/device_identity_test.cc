// The first boot's files on a simulated disk, with a failure at each step.
#include "appliance/cli/setup/device_identity.h"

#include <gtest/gtest.h>

#include <map>
#include <set>

#include "crypto/key_slot.h"
#include "tests/support/sim/simulated_file_system.h"

namespace holdfast {
namespace {

using Disk = std::shared_ptr<SimulatedFileSystem>;
using Contents = std::map<std::string, std::string>;

Result<DeviceIdentity> boot(const Disk& disk) {
  CHECK(init_crypto());
  const IdentityFiles files{{disk, "site"}, {disk, "spool.key"}, {{disk, "device.key"}}};
  return create_identity(files, {"truck", {"a.>", "b"}}, [](const FilePlace&, FileRole) { return Result<void>(); });
}

Contents finished_files(const Disk& disk) {
  Contents contents;
  for (const std::string& name : disk->files()) {
    if (!name.ends_with(kUnfinishedSuffix)) contents[name] = as_text(disk->bytes(name));
  }
  return contents;
}

// Boots again: the result is whole and durable, and keeps every file that had its name.
void expect_next_boot_completes(const Disk& disk) {
  const Contents before = finished_files(disk);
  EXPECT_TRUE(!before.contains("spool.key") || before.size() == 5) << "the service could start with files missing";
  const auto identity = boot(disk);
  ASSERT_TRUE(identity.ok()) << identity.error().text;
  disk->lose_power(Loss::drop_all);
  Contents after = finished_files(disk);
  EXPECT_EQ(disk->files().size(), 5U);
  for (const auto& [name, content] : before) EXPECT_EQ(after[name], content) << name;
  EXPECT_TRUE(parse_key_file(after["spool.key"]).has_value());
  EXPECT_EQ(after["site"], identity->site + '\n');
  EXPECT_EQ(identity->site.size(), 22U);
  const std::string public_key = after["device.key.pub"].substr(0, after["device.key.pub"].find('\n'));
  EXPECT_EQ(after["device.key.enrol"], public_key + ' ' + identity->site + " a.> b\n");
  EXPECT_EQ(after["device.key.enrol"], identity->enrolment_lines.at(0) + '\n');
}

std::uint64_t steps_of_a_boot() {
  const auto disk = std::make_shared<SimulatedFileSystem>();
  CHECK(boot(disk).ok());
  return disk->steps();
}

TEST(DeviceIdentity, PowerCutAtAnyStep_TheNextBootCompletesIt) {
  const std::uint64_t steps = steps_of_a_boot();
  ASSERT_GE(steps, 20U);
  for (std::uint64_t step = 1; step <= steps; ++step) {
    const auto disk = std::make_shared<SimulatedFileSystem>(step);
    disk->fail_at(step, {FaultKind::power_cut});
    EXPECT_FALSE(boot(disk).ok());
    for (std::uint64_t seed = 0; seed < 12; ++seed) {
      SCOPED_TRACE(testing::Message() << "step " << step << ", seed " << seed);
      const Disk copy = disk->copy();
      constexpr Loss kLosses[] = {Loss::drop_all, Loss::keep_all, Loss::keep_names, Loss::keep_names_and_sizes};
      if (seed < std::size(kLosses)) {
        copy->lose_power(kLosses[seed]);
      } else {
        copy->lose_power(seed);
      }
      expect_next_boot_completes(copy);
    }
  }
}

TEST(DeviceIdentity, FullDiskAtAnyStep_TheNextBootCompletesIt) {
  for (std::uint64_t step = 1, steps = steps_of_a_boot(); step <= steps; ++step) {
    SCOPED_TRACE(step);
    const auto disk = std::make_shared<SimulatedFileSystem>(step);
    disk->fail_at(step, {FaultKind::full, true});
    (void)boot(disk);
    disk->clear_faults();
    disk->restart_without_power_loss();
    expect_next_boot_completes(disk);
  }
}

TEST(DeviceIdentity, ThousandDevices_ShareNoFile) {
  std::set<std::string> seen;
  for (int device = 0; device < 1000; ++device) {
    const auto disk = std::make_shared<SimulatedFileSystem>();
    ASSERT_TRUE(boot(disk).ok());
    for (const auto& [name, content] : finished_files(disk)) seen.insert(content);
  }
  EXPECT_EQ(seen.size(), 5000U);
}

TEST(DeviceIdentity, SiteFromTheOperator_IsUsed_AndADamagedKeyIsNotReplaced) {
  const auto disk = std::make_shared<SimulatedFileSystem>();
  disk->plant("site", as_bytes("\xef\xbb\xbfpump-4\r\n"));
  disk->plant("device.key", as_bytes("damaged"));
  EXPECT_FALSE(boot(disk).ok());
  EXPECT_EQ(as_text(disk->bytes("device.key")), "damaged");
  EXPECT_FALSE(disk->there("spool.key"));
  disk->erase("device.key");
  const auto identity = boot(disk);
  ASSERT_TRUE(identity.ok()) << identity.error().text;
  EXPECT_EQ(identity->site, "pump-4");
}

TEST(ImageSettings, AnyText_IsRejectedOrReadsBackTheSame) {
  constexpr std::string_view kCharacters = "ab.>*#/ \n\xff";
  Dice dice(1);
  int accepted = 0;
  for (int round = 0; round < 5000; ++round) {
    std::string text(dice.below(10), ' ');
    for (char& c : text) c = kCharacters[dice.below(kCharacters.size())];
    const auto settings = ImageSettings::parse(text);
    if (!settings) continue;
    ++accepted;
    const auto again = ImageSettings::parse(settings->text());
    ASSERT_TRUE(again.ok()) << text;
    EXPECT_EQ(again->prefix, settings->prefix);
    EXPECT_EQ(again->subjects, settings->subjects);
  }
  EXPECT_GT(accepted, 20);
  for (const char* text : {"", "truck", "a/b >", "#a >", "truck #", "truck a..b"})
    EXPECT_FALSE(ImageSettings::parse(text).ok()) << text;
}

}  // namespace
}  // namespace holdfast
