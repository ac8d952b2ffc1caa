// The keys of targets with format = "batches".
#include <gtest/gtest.h>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {
namespace {

constexpr const char* kSpool = "[appliance]\nsite = 'ship'\n[spool]\nkey_file = '/k'\n";
constexpr const char* kFile = "[[target]]\nname = 'out'\ntype = 'file'\ndirectory = '/srv/out'\n";
constexpr const char* kBucket =
    "[[target]]\nname = 'out'\ntype = 's3'\nendpoint = 'https://s3.example'\nbucket = 'data'\n"
    "credentials_file = '/c'\n";

LoadedConfig device_with(const char* target, const std::string& keys) {
  return parse_config(std::string(kSpool) + "[[source]]\nname = 'in'\ntype = 'http'\nlisten = '127.0.0.1:8080'\n" +
                      target + keys);
}

void expect_error_about(const std::string& key, const std::vector<Finding>& errors) {
  ASSERT_EQ(errors.size(), 1U) << key;
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "target." + key + ':', finding_text("h", errors.front()));
}

TEST(ConfigBatches, Defaults_AreTheDocumentedOnes) {
  const DueRecord record;
  for (const char* type : {kFile, kBucket}) {
    const LoadedConfig loaded = device_with(type, "format = 'batches'");
    ASSERT_TRUE(loaded.ok());
    const TargetConfig& target = loaded.config.targets.at(0);
    EXPECT_EQ(target.gather, std::chrono::minutes(10));
    EXPECT_EQ(target.window, 10'000U);
    EXPECT_EQ(target.traits().records_per_object, 10'000U);
    EXPECT_EQ(target.factory->preview({&record, "k"}).object, "date=1970-01-01/" + std::string(32, '0') + ".ndjson.gz");

    const TargetConfig larger =
        device_with(type, "format = 'batches'\nbatch = 20000\ncompression = 'none'").config.targets.at(0);
    EXPECT_EQ(larger.window, 20'000U);
    EXPECT_TRUE(larger.factory->preview({&record, "k"}).object.ends_with(".ndjson"));
  }
}

TEST(ConfigBatches, ContradictoryKeys_AreRefusedByName) {
  const std::string batches = "format = 'batches'\n";
  for (const char* type : {kFile, kBucket}) {
    expect_error_about("layout", device_with(type, batches + "layout = 'flat'").errors);
    expect_error_about("on_existing", device_with(type, batches + "on_existing = 'skip'").errors);
    expect_error_about("batch", device_with(type, batches + "batch = 0").errors);
    expect_error_about("batch", device_with(type, "batch = 5").errors);
  }
  expect_error_about("suffix", device_with(kBucket, batches + "suffix = '.gz'").errors);
  expect_error_about("compare", device_with(kBucket, batches + "compare = false").errors);
}

TEST(ConfigBatches, Gateway_NeedsASpool) {
  for (const char* type : {kFile, kBucket}) {
    const std::string text =
        "[gateway]\nkey_files = ['/g']\ndevices = '/d'\n" + std::string(type) + "format = 'batches'\n";
    expect_error_about("format", parse_gateway_config(text).errors);
    EXPECT_TRUE(parse_gateway_config(kSpool + text).ok());
  }
}

}  // namespace
}  // namespace holdfast
