// Configuration and secret files as people type and save them.
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include "appliance/intake/sources/nats/nats_source_factory.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/config/surroundings.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/settings/quantity.h"
#include "forwarder/settings/suggest.h"
#include "forwarder/targets/file/file_factory.h"
#include "forwarder/targets/http/http_credentials.h"
#include "forwarder/targets/http/http_factory.h"
#include "forwarder/targets/s3/s3_credentials.h"
#include "forwarder/targets/sql/model/sql_session.h"
#include "tests/appliance/service/config/factory_of.h"
#include "tests/support/loop_disk.h"
#include "tests/support/saved_forms.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

std::string listed(const std::vector<Finding>& findings) {
  std::string text;
  for (const Finding& finding : findings) text += (finding.key.empty() ? "" : finding.key + ": ") + finding.text + '\n';
  return text;
}

::testing::AssertionResult mentions(const std::vector<Finding>& findings, const std::string& words) {
  if (listed(findings).find(words) != std::string::npos) return ::testing::AssertionSuccess();
  return ::testing::AssertionFailure() << "not in: " << listed(findings);
}

class TypedInput : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(init_crypto());
    ASSERT_TRUE(make_key_file(root_ + "/spool.key").ok());
    ::unsetenv("HF_A");
    ::unsetenv("HF_B");
  }

  std::string text() const {
    return "[appliance]\n" + site_ + '\n' + state_ + "\n[spool]\nkey_file = './spool.key'\nallow_unsafe_fs = true\n" +
           spool_ + "\n[[source]]\nname = 'in'\ntype = 'nats'\nstream = 'S'\n" + source_ +
           "\n[[target]]\nname = 'out'\n" + target_ + '\n';
  }
  std::string write(const std::string& name, const std::string& content) const {
    std::ofstream(root_ + '/' + name) << content;
    return root_ + '/' + name;
  }
  LoadedConfig load() const { return load_config(write("h.toml", text())); }
  Config good() const {
    LoadedConfig loaded = load();
    EXPECT_EQ(listed(loaded.errors), "");
    return std::move(loaded.config);
  }
  NatsSourceOptions source() const { return factory_of<NatsSourceFactory>(good().sources.at(0)).options(); }
  Findings surroundings() const {
    Findings findings;
    check_surroundings(good(), findings);
    return findings;
  }
  void make_spool(const std::string& state_dir, const std::string& site) const {
    std::filesystem::create_directories(state_dir + "/spool");
    std::filesystem::permissions(state_dir + "/spool", std::filesystem::perms::owner_all);
    const auto files = open_posix_file_system(state_dir + "/spool");
    SpoolOptions options;
    options.site = site;
    options.allow_unsafe_fs = true;
    options.journal_bytes = 4 * kMiB;
    const auto spool = Spool::open(**files, system_clock(), options, *read_key({root_ + "/spool.key", ""}, 0));
    ASSERT_TRUE(spool.ok()) << spool.error().text;
  }

  TemporaryDirectory directory_;
  const std::string root_ = std::filesystem::canonical(directory_.path());
  std::string site_ = "site = 'truck'", state_ = "state_dir = 'state/'", spool_, source_ = "url = 'nats://edge'";
  std::string target_ = "type = 'file'\ndirectory = '.'";
};

TEST_F(TypedInput, DefaultLimits_FollowMaxBytes) {
  spool_ = "max_bytes = '100MiB'";
  const LoadedConfig loaded = parse_config(text(), root_);
  EXPECT_EQ(listed(loaded.errors) + listed(loaded.warnings), "");
  EXPECT_EQ(loaded.config.spool.journal_bytes, 12 * kMiB);
  EXPECT_EQ(loaded.config.spool.limits.quarantine_max_bytes, 10 * kMiB);
}

TEST_F(TypedInput, SmallDisk_GetsDefaultsThatFit_AndAWarningForLimitsThatDoNot) {
  const LoopDisk disk(64);
  if (!disk.mounted()) GTEST_SKIP() << disk.trouble();
  state_ = "state_dir = '" + disk.path() + "/state'";
  EXPECT_EQ(listed(surroundings().warnings()), "");
  EXPECT_EQ(good().spool.limits.min_free_bytes, 5 * kMiB);
  EXPECT_LE(good().spool.journal_bytes, 6 * kMiB);
  EXPECT_LE(good().spool.limits.quarantine_max_bytes, 5 * kMiB);
  for (const auto& [line, warning] : {std::pair("min_free_bytes = '256MiB'", "min_free_bytes: the file system has"),
                                      std::pair("journal_bytes = '64MiB'", "journal_bytes: the file system has"),
                                      std::pair("quarantine_max_bytes = '1GiB'", "refused messages get only"),
                                      std::pair("ledger_window = '30d'", "ledger_window: may not be reached"),
                                      std::pair("min_free_inodes = '100%'", "free inodes, so intake is paused")}) {
    spool_ = line;
    EXPECT_TRUE(mentions(surroundings().warnings(), warning));
  }
  spool_ = "";
  target_ += "\n[[target]]\nname = 'copy'\ntype = 'file'\ndirectory = 'copy'\nrequired = false";
  EXPECT_LT(good().targets.at(1).backlog.bytes, 20 * kMiB);
}

TEST_F(TypedInput, Paths_AreRelativeToTheFile) {
  target_ = "type = 'file'\ndirectory = 'a/../out'\n[control]\nsocket = 'control.sock'";
  const Config config = good();
  EXPECT_EQ(config.appliance.state_dir, root_ + "/state");
  EXPECT_EQ(config.key.file, root_ + "/spool.key");
  EXPECT_EQ(config.control.socket, root_ + "/control.sock");
  EXPECT_EQ(factory_of<FileTargetFactory>(config.targets.at(0)).directory(), root_ + "/out");
  EXPECT_EQ(load_config(std::filesystem::relative(root_ + "/h.toml")).config.key.file, config.key.file);

  target_ = "type = 'file'\ndirectory = ''\n[control]\nsocket = '" + std::string(105, 's') + "'";
  EXPECT_TRUE(mentions(load().errors, "can have at most 107 bytes"));
  EXPECT_TRUE(mentions(load().errors, "target.directory: must be a path"));
}

TEST_F(TypedInput, Quantities_AreTakenInEveryClearForm) {
  spool_ =
      "max_bytes = 10737418240\nmin_free_bytes = '1.5 GB'\nmax_records = '1,000,000'\nledger_max = 1e6\nlinger = 0\n"
      "ledger_window = '1w'\njournal_bytes = '5MB'";
  const SpoolOptions spool = good().spool;
  EXPECT_EQ(spool.limits.max_bytes, 10 * kGiB);
  EXPECT_EQ(spool.limits.min_free_bytes, 1'500'000'000u);
  EXPECT_EQ(spool.limits.max_records, 1'000'000u);
  EXPECT_EQ(spool.ledger_max, 1'000'000u);
  EXPECT_EQ(spool.linger, 0s);
  EXPECT_EQ(spool.ledger_window, 168h);
  EXPECT_EQ(spool.journal_bytes, 305 * (16 * kKiB));
}

TEST_F(TypedInput, PrintedLimits_AreAcceptedWhenTypedBack) {
  const std::pair<std::string, const char*> settings[] = {
      {"max_bytes = ", "1"},         {"journal_bytes = '100MB'\nmax_bytes = ", "1"},
      {"max_record_bytes = ", "1"},  {"journal_bytes = ", "1"},
      {"max_records = ", "0"},       {"linger = ", "'2h'"},
      {"ledger_window = ", "'10ms'"}};
  for (const auto& [assignment, wrong] : settings) {
    spool_ = assignment + wrong;
    const std::string error = load().errors.at(0).text;
    const std::size_t from = error.find("from ") + 5, to = error.find(" to ");
    for (const std::string& limit : {error.substr(from, to - from), error.substr(to + 4, error.find(';') - to - 4)}) {
      spool_ = assignment;
      spool_.append("'").append(limit).append("'");
      EXPECT_EQ(listed(load().errors), "") << spool_;
    }
  }
}

TEST_F(TypedInput, Choices_IgnoreCase_AndAreNormalised) {
  site_ += "\nlog_level = 'WARN'\nlog_format = ' Json '";
  source_ += "\ndeliver_policy = 'By-Start-Time'\nstart_time = '2026-10-15 12:34:56Z'\nsubjects = 't.>'";
  target_ =
      "type = 'PostgreSQL'\nhost = 'db'\ndatabase = 'd'\nuser = 'u'\ntls = 'verify_full'\n[[target.table]]\ntable = "
      "'t'\n"
      "columns = { a = 'Payload', b = 'FIELD:Id' }\n[[route]]\nsubjects = '>'\ntargets = 'out'\npriority = 'Urgent '";
  const Config config = good();
  EXPECT_EQ(config.appliance.log_level, LogLevel::warning);
  EXPECT_EQ(config.appliance.log_format, LogFormat::json);
  EXPECT_EQ(config.targets.at(0).type, "postgres");
  EXPECT_EQ(config.routes.at(0).priority, 2);
  EXPECT_EQ(source().consumer.deliver_policy, "by_start_time");
  EXPECT_EQ(source().consumer.start_time, "2026-10-15T12:34:56Z");
  EXPECT_EQ(source().consumer.subjects, std::vector<std::string>{"t.>"});
}

TEST_F(TypedInput, Urls_AreCompleted) {
  const std::pair<std::string, const char*> nats[] = {{"'127.0.0.1:4222'", "nats://127.0.0.1:4222"},
                                                      {"'NATS://u:Pw@hub '", "nats://u:Pw@hub"},
                                                      {"['a:1', 'TLS://b']", "nats://a:1,tls://b"},
                                                      {"'tls://a, b'", "tls://a,tls://b"},
                                                      {"'hub'\ntls_ca = 'ca.pem'", "tls://hub"}};
  for (const auto& [typed, url] : nats) {
    source_ = "url = " + typed;
    EXPECT_EQ(source().nats.url, url);
  }
  const std::pair<std::string, const char*> http[] = {{"' HTTPS://api.example/A '", "https://api.example/A"},
                                                      {"'api.example/in'", "https://api.example/in"},
                                                      {"'localhost:8080/in'", "http://localhost:8080/in"}};
  for (const auto& [typed, url] : http) {
    target_ = "type = 'http'\nurl = " + typed;
    EXPECT_EQ(factory_of<HttpTargetFactory>(good().targets.at(0)).options().url, url);
  }
  source_ = "url = 'nats://u:12,34@hub'";
  EXPECT_TRUE(mentions(load().errors, "has a comma in its login"));
}

TEST_F(TypedInput, NatsLogin_NeedsKeysThatAgree) {
  source_ = "url = 'edge'\nuser = 'u'\npassword_file = 'pw'";
  EXPECT_EQ(source().nats.user, "u");
  EXPECT_EQ(source().nats.password_file, root_ + "/pw");
  source_ = "url = 'edge'\nuser = 'u'";
  EXPECT_TRUE(mentions(load().errors, "source.password_file: is missing"));
  source_ = "url = 'edge'\nuser = 'u'\npassword = 'secret'";
  EXPECT_EQ(listed(load().errors), "source.password: unknown key in [source]; did you mean `password_file`?\n");
  source_ = "url = 'nats://t@edge'\ntoken_file = 't'";
  EXPECT_TRUE(mentions(load().errors, "conflicts with the login in url"));
}

TEST_F(TypedInput, MqttWildcards_DrawAWarning) {
  source_ += "\nsubjects = ['t.#', 'u/+/temp', 'c#.a+b']";
  EXPECT_EQ(listed(load().warnings),
            "source.subjects: `#` is not a wildcard in NATS; did you mean `t.>`?\n"
            "source.subjects: `+` is not a wildcard in NATS; did you mean `u.*.temp`?\n");
}

TEST_F(TypedInput, Mistakes_AreNamed_WithoutFollowOnErrors) {
  const std::string cases[][3] = {
      {"[spool]", "[Spool]", "Spool: unknown key in this file; did you mean `spool`?"},
      {"[[target]]", "[[targets]]", "targets: unknown key in this file; did you mean `target`?"},
      {"[[target]]", "[target]", "target: is a table; must be written as [[target]]"},
      {"key_file", "key-file", "spool.key-file: unknown key in [spool]; did you mean `key_file`?"},
      {"'truck'", "truck-07 # here", "put the value in quotes: site = \"truck-07\""},
      {"allow_unsafe_fs = true", "max_bytes = 10GiB", "put the value in quotes: max_bytes = \"10GiB\""},
      {"stream = 'S'", "subjects = [t.>, u.*]", "put the value in quotes: subjects = [\"t.>\", \"u.*\"]"},
      {"'nats://edge'", "nats://u:secret@edge", "put the value in quotes: url = \"...\""},
      {"= true", "= True", "write true and false in lower case"},
      {"'truck'", "\u201ctruck\u201d", "column 8 has a curly quote (U+201C); use straight quotes (\")"},
      {"'truck'", "\"truck\u201d", "column 14 has a curly quote (U+201D); use straight quotes (\")"},
      {"site =", "site\u00a0=", "column 5 has a no-break space (U+00A0); replace it with a plain space"},
      {"'truck'", "'truck' # \xb0", "column 18 has the byte 0xB0, which is not UTF-8; save the file as UTF-8"},
  };
  for (const auto& [from, to, error] : cases) {
    std::string changed = text();
    EXPECT_EQ(listed(parse_config(changed.replace(changed.find(from), from.size(), to), root_).errors), error + '\n');
  }
  EXPECT_EQ(listed(parse_config("\xff\xfe" + ascii_as_utf16(text())).errors), "the file is UTF-16; save it as UTF-8\n");
  EXPECT_EQ(listed(parse_config(ascii_as_utf16(text(), false)).errors),
            "column 1 has a NUL byte, as in UTF-16; save the file as UTF-8\n");

  target_ = "type = 'fiel'\ndirectory = '.'";
  EXPECT_TRUE(load().errors.at(0).text.ends_with("did you mean \"file\"?"));
}

TEST_F(TypedInput, WithoutAValidType_OnlyTheTypeAndCommonKeysAreChecked) {
  for (const std::string type : {"type = 'oracel'", "type = 7", ""}) {
    target_ = type + "\nhost = 'db'\nuplinks = []\n[[target.table]]\ntable = 't'";
    const LoadedConfig loaded = load();
    ASSERT_EQ(loaded.errors.size(), 2u) << listed(loaded.errors);
    EXPECT_EQ(loaded.errors[0].key, "target.type");
    EXPECT_EQ(loaded.errors[1].key, "target.uplinks");
    EXPECT_EQ(listed(loaded.warnings), "");
  }
  target_ = "type = 'nosql'";
  EXPECT_EQ(load().config.targets.at(0).type, "oracle_nosql");

  target_ = "type = 'file'\ndirectory = '.'\n[[source]]\nname = 'web'\ntype = 'htp'\nlisten = '127.0.0.1:80'";
  const LoadedConfig loaded = load();
  ASSERT_EQ(loaded.errors.size(), 1u) << listed(loaded.errors);
  EXPECT_EQ(loaded.errors[0].key, "source.type");
}

TEST_F(TypedInput, OptionsOfNatsSinks_AreErrors_ThatNameTheKeyWhereItIsValid) {
  const std::string table = "type = 'mysql'\n[[target.table]]";
  const std::string cases[][3] = {
      {"type = 'file'", "duplicate_policy", "did you mean `on_existing`?"},
      {"type = 'file'", "partition_by_subject", "did you mean `layout`?"},
      {"type = 'file'", "table_name", "valid keys: "},
      {"type = 'oracle_nosql'", "table_name", "did you mean `table`?"},
      {"type = 'oracle_nosql'", "value_field", "did you mean `value_column`?"},
      {"type = 's3'", "region_name", "did you mean `region`?"},
      {"type = 's3'", "key_prefix", "did you mean `prefix`?"},
      {"type = 'http'", "headers_env", "did you mean `header_files`?"},
      {"type = 'mysql'", "ssl_disabled", "did you mean `tls`?"},
      {"type = 'mysql'", "duplicate_policy", "valid keys: "},
      {table, "merge_update_columns", "did you mean `update_columns`?"},
      {table, "upsert_update_columns", "did you mean `update_columns`?"},
      {"[[source]]\ntype = 'nats'", "ack_wait_seconds", "did you mean `ack_wait`?"},
  };
  for (const auto& [section, option, advice] : cases) {
    target_ = section + '\n';
    target_.append(option).append(" = 'x'");
    const std::vector<Finding> errors = load().errors;
    const auto error = std::ranges::find_if(errors, [&key = option](auto& one) { return one.key.ends_with(key); });
    ASSERT_NE(error, errors.end()) << option;
    EXPECT_TRUE(mentions({*error}, advice));
  }
}

TEST(TypedText, DeepKey_IsRefused) {
  std::string bare, quoted;
  for (int part = 0; part < 200'000; ++part) bare += "a.a.", quoted += "'='.";
  for (const std::string& text : {bare + "a=1", '[' + bare + "a]", "x = {" + bare + "a=1}", quoted + "a=1"})
    EXPECT_TRUE(mentions(parse_config(text).errors, "key is nested too deeply"));
  EXPECT_FALSE(mentions(parse_config("# " + bare.substr(0, 99) + "\nx = '''\n" + bare + "'''").errors, "too deeply"));
}

TEST_F(TypedInput, NonAsciiText_ArrivesUnchanged) {
  target_ = "type = 'file'\ndirectory = \"\"\"\\\n  \u00e9t\u00e9\u00a0\u3001\U0001f69a\\u00e9\"\"\"";
  EXPECT_EQ(factory_of<FileTargetFactory>(good().targets.at(0)).directory(),
            root_ + "/\u00e9t\u00e9\u00a0\u3001\U0001f69a\u00e9");
}

TEST(TypedText, ClosestWord_IsNearOrNone) {
  constexpr std::string_view kWords[] = {"status", "spool", "run", "tls_ca", "tls_cert", "directory"};
  EXPECT_EQ(closest_word("stauts", kWords), "status");
  EXPECT_EQ(closest_word("TLS-CA", kWords), "tls_ca");
  EXPECT_EQ(closest_word("dir", kWords), "directory");
  for (const char* far : {"", "x", "tls", "reload"}) EXPECT_EQ(closest_word(far, kWords), std::nullopt) << far;
}

TEST_F(TypedInput, Variables_AreExpandedInEveryString) {
  ::setenv("HF_A", "hub", 1);
  ::setenv("HF_B", "${HF_A}", 1);
  site_ = "site = '${HF_A}-${HF_C:-7}-$${HF_A}-${HF_B}'";
  state_ = "state_dir = '${HF_A}'";
  spool_ = "max_bytes = '${HF_C:-1}GiB'\nmax_records = '${HF_C:-5}'";
  source_ = "url = 'nats://u:${HF_A}@${HF_A}'\nsubjects = ['${HF_A}.>']\nheaders_only = '${HF_C:-true}'";
  target_ = "type = '${HF_C:-http}'\nurl = 'api.example'\nbody = 'envelope'\nheaders = { Authorization = '${HF_A}' }";
  const Config config = good();
  EXPECT_EQ(listed(load().warnings), "") << "the file holds no secret";
  EXPECT_EQ(config.appliance.site, "hub-7-${HF_A}-${HF_A}");
  EXPECT_EQ(config.appliance.state_dir, root_ + "/hub");
  EXPECT_EQ(config.spool.limits.max_bytes, kGiB);
  EXPECT_EQ(config.spool.limits.max_records, 5u);
  EXPECT_EQ(source().nats.url, "nats://u:hub@hub");
  EXPECT_EQ(source().consumer.subjects.at(0), "hub.>");
  EXPECT_TRUE(source().consumer.headers_only);
  EXPECT_EQ(factory_of<HttpTargetFactory>(config.targets.at(0)).options().headers.at(0).value, "hub");
}

TEST_F(TypedInput, UnsetVariable_IsOneErrorPerKey) {
  site_ = "site = '${HF_A}'";
  spool_ = "max_bytes = '${HF_B}'";
  EXPECT_EQ(
      listed(load().errors),
      "appliance.site: the environment variable HF_A is not set; set it, or write $${HF_A} for the literal text\n"
      "spool.max_bytes: the environment variable HF_B is not set; set it, or write $${HF_B} for the literal text\n");
  site_ = "site = '${HF_A'";
  EXPECT_TRUE(mentions(load().warnings, "that is not expanded"));
  site_ = "site = '$HOSTNAME'";
  EXPECT_TRUE(mentions(load().warnings, "write a variable as ${NAME}"));
}

TEST_F(TypedInput, ValueOfAVariable_IsNotQuotedInErrors) {
  ::setenv("HF_A", "top secret", 1);
  spool_ = "max_bytes = '${HF_A}'\nlinger = '${HF_A}'\nsync = '${HF_A}'\nmax_records = '${HF_A}'";
  source_ = "url = 'nats://u:${HF_A}@hub'\nsubjects = '${HF_A}'";
  EXPECT_EQ(load().errors.size(), 6u);
  EXPECT_FALSE(mentions(load().errors, "secret"));
}

TEST_F(TypedInput, InstallationFromBeforeVariables_KeepsItsSpoolAndSite) {
  make_spool(root_ + "/${HF_A}", "${HF_A}");
  site_ = "site = '${HF_A}'";
  state_ = "state_dir = '" + root_ + "/${HF_A}'";
  source_ = "url = 'nats://${HF_B}:4222'";
  for (const bool set : {false, true}) {
    if (set) ::setenv("HF_A", "new", 1);
    const Config config = good();
    EXPECT_EQ(config.appliance.state_dir, root_ + "/${HF_A}");
    EXPECT_EQ(config.appliance.site, "${HF_A}");
    EXPECT_EQ(config.spool.site, "${HF_A}");
    EXPECT_EQ(source().nats.url, "nats://${HF_B}:4222");
    EXPECT_EQ(load().warnings.size(), 3u);
    EXPECT_TRUE(mentions(load().warnings, "source.url: the environment variable HF_B is not set"));
  }
}

TEST_F(TypedInput, ShellWithoutTheServicesVariables_SeesTheSpoolsSite_AndMakesNoSecondSpool) {
  make_spool(root_ + "/state", "truck-07");
  site_ = "site = '${HF_A}'";
  EXPECT_EQ(good().appliance.site, "truck-07");
  state_ = "state_dir = '${HF_B}'";
  target_ += "\n[control]\nsocket = 'c.sock'";
  EXPECT_TRUE(mentions(load().errors, "appliance.state_dir: the environment variable HF_B is not set"));
  EXPECT_EQ(load().config.control.socket, root_ + "/c.sock");
}

TEST_F(TypedInput, Check_ReportsAnotherSpoolsKey_AndAMissingParent) {
  make_spool(root_ + "/state", "truck");
  const std::string saving = write("state/spool/manifest.tmp", "");
  EXPECT_EQ(listed(surroundings().errors()), "");
  EXPECT_TRUE(std::filesystem::exists(saving)) << "the running service may be saving its manifest";
  std::filesystem::remove(root_ + "/spool.key");
  ASSERT_TRUE(make_key_file(root_ + "/spool.key").ok());
  EXPECT_TRUE(mentions(surroundings().errors(), "wrong key"));
  state_ = "state_dir = 'disk/state'";
  EXPECT_TRUE(mentions(surroundings().errors(), "the directory " + root_ + "/disk does not exist"));
  state_ = "state_dir = 'h.toml'";
  EXPECT_TRUE(mentions(surroundings().errors(), "is not a directory"));
}

TEST_F(TypedInput, SecretFiles_AreReadHoweverTheyWereSaved) {
  for (const std::string& saved : saved_forms("Bearer t0ken", /*padded=*/true)) {
    HttpTargetOptions options;
    options.bearer_file = write("token", saved);
    EXPECT_EQ(HttpCredentials(options).read()->headers.at(0).value, "Bearer t0ken") << saved;
  }
  for (const std::string& saved : saved_forms("u:pass word ", /*padded=*/false)) {
    EXPECT_EQ(*SecretFile(write("login", saved), SecretKind::password).read_if_named(), "u:pass word ") << saved;
    EXPECT_STREQ(SqlPassword::read(root_ + "/login")->c_str(), "u:pass word ") << saved;
  }
  for (const std::string& saved :
       saved_forms("[default] ; main\naws_access_key_id=A # id\naws_secret_access_key = #B", true))
    EXPECT_TRUE(S3CredentialsFile(write("s3", saved), "default").refresh().ok()) << saved;
  using namespace std::string_literals;
  EXPECT_EQ(*read_secret_text(write("text", "\xff\xfe\xe9\0\r\0\n\0\x3d\xd8\x9a\xde"s), 99), "\u00e9\n\U0001f69a");
}

TEST_F(TypedInput, Check_NamesWhatIsWrongWithASecretFile) {
  target_ = "type = 'http'\nurl = 'api.example'\nbasic_file = 'login'\ntls_ca = 'ca.pem'";
  write("ca.pem", "\xff\xfe" + ascii_as_utf16("-----BEGIN CERTIFICATE-----"));
  EXPECT_TRUE(mentions(surroundings().errors(), "ca.pem is UTF-16; save it as UTF-8"));
  write("login", "u:pw \n");
  EXPECT_TRUE(mentions(surroundings().warnings(), "login has a space at the start or end"));
  const std::pair<std::string, const char*> cases[] = {{" \n", "login is empty"},
                                                       {"u\npw\n", "login has several lines"},
                                                       {"u:\x1b", "login contains a control character"},
                                                       {"\xff\xfe\x3d\xd8", "login is malformed UTF-16"},
                                                       {ascii_as_utf16("u:pw"), "login has NUL bytes"},
                                                       {std::string(20'000, 'x'), "login is larger than the limit"}};
  for (const auto& [content, cause] : cases) {
    write("login", content);
    EXPECT_TRUE(mentions(surroundings().errors(), cause));
  }
}

}  // namespace
}  // namespace holdfast
