#include <gtest/gtest.h>

#include <fstream>

#include "appliance/service/config/config_file.h"
#include "appliance/service/config/surroundings.h"
#include "forwarder/targets/http/http_factory.h"
#include "tests/appliance/service/config/factory_of.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// What a case adds begins on line 13.
const std::string kGood = R"([appliance]
site = "truck-07"

[spool]
key_file = "/etc/holdfast/spool.key"

[[source]]
name = "local"
type = "nats"
url = "nats://127.0.0.1:4222"
stream = "TELEMETRY"
[[target]]
)";
const std::string kTarget = "name = \"api\"\ntype = \"http\"\n";
const std::string kUrl = "url = \"https://ingest.example/v1?a=b\"\n";

std::string findings_text(const std::vector<Finding>& findings) {
  std::string text;
  for (const Finding& finding : findings) text += finding_text("h.toml", finding) + '\n';
  return text;
}

HttpTargetFactory read(const std::string& more) {
  const LoadedConfig loaded = parse_config(kGood + kTarget + kUrl + more);
  EXPECT_TRUE(loaded.ok()) << findings_text(loaded.errors);
  return factory_of<HttpTargetFactory>(loaded.config.targets.at(0));
}

TEST(ConfigHttp, OAuth2_IsRead_AndItsFaultsAreNamed) {
  const std::string client = "[target.oauth2]\nclient_id = 'box'\nclient_secret_file = '/s'\n";
  const std::string whole = client + "token_url = 'id.example/token'\n";
  const OAuth2Options oauth2 = read(whole + "scope = ['a b', 'c']\naudience = 'api'").options().oauth2;
  EXPECT_EQ(oauth2.token_url, "https://id.example/token");
  EXPECT_EQ(oauth2.scope, "a b c");
  EXPECT_EQ(oauth2.audience, "api");
  const std::vector<std::pair<std::string, std::string>> faults{
      {"oauth2 = 'yes'", "must be a table"},
      {"oauth2 = {}", "client_secret_file: is missing"},
      {client, "token_url: is missing"},
      {client + "token_url = 'http://id.example/'", "must use https://"},
      {client + "token_url = 'https://id.example/{site}'", "cannot have variables"},
      {"bearer_file = '/b'\n" + whole, "keep one"},
      {"header_files = { authorization = '/b' }\n" + whole, "keep one"}};
  for (const auto& [keys, error] : faults)
    EXPECT_NE(findings_text(parse_config(kGood + kTarget + kUrl + keys).errors).find(error), std::string::npos) << keys;
}

TEST(ConfigHttp, Defaults_AreTheDocumentedOnes) {
  const LoadedConfig loaded = parse_config(kGood + kTarget + kUrl);
  ASSERT_TRUE(loaded.ok()) << findings_text(loaded.errors);
  EXPECT_EQ(findings_text(loaded.warnings), "");
  const HttpTargetOptions http = factory_of<HttpTargetFactory>(loaded.config.targets[0]).options();
  EXPECT_EQ(http.url, "https://ingest.example/v1?a=b");
  EXPECT_EQ(http.method, "POST");
  EXPECT_EQ(http.key_header, "Idempotency-Key");
  EXPECT_EQ(http.body, HttpBody::raw);
  EXPECT_EQ(http.content_type, "application/octet-stream");
  EXPECT_EQ(http.batch, 1u);
  EXPECT_EQ(http.expect.statuses, (std::vector<int>{200, 201, 202, 204}));
  EXPECT_EQ(http.client.window, 32u);
  EXPECT_EQ(http.client.deadline, 60s);
  EXPECT_EQ(http.client.connect_limit, 10s);
  EXPECT_EQ(http.client.response_bytes, 1u << 20);
  EXPECT_TRUE(http.client.https_only);
}

TEST(ConfigHttp, RecordsPerSecond_LimitsTheDefaultWindow_UnlessRecordsGather) {
  const std::vector<std::pair<const char*, std::size_t>> cases{{"records_per_second = 5", 10},
                                                               {"records_per_second = 5000", 1024},
                                                               {"records_per_second = 5\nwindow = 64", 64},
                                                               {"records_per_second = 5\ngather = '1m'", 1024}};
  for (const auto& [keys, window] : cases) {
    const LoadedConfig loaded = parse_config(kGood + kTarget + kUrl + keys);
    ASSERT_TRUE(loaded.ok()) << findings_text(loaded.errors);
    EXPECT_EQ(findings_text(loaded.warnings), "");
    EXPECT_EQ(loaded.config.targets[0].window, window) << keys;
  }
  EXPECT_FALSE(parse_config(kGood + kTarget + kUrl + "records_per_second = 0").ok());
}

TEST(ConfigHttp, BulkResponses_MayBeLarge_UnlessResponseBytesIsSet) {
  EXPECT_EQ(read("").options().bulk_response_bytes, 32U << 20);
  EXPECT_EQ(read("response_bytes = '1MiB'").options().bulk_response_bytes, 1U << 20);
}

TEST(ConfigHttp, EveryKeyThatIsWritten_IsUsed) {
  const HttpTargetFactory config = read(
      "method = \"PATCH\"\nkey_header = \"X-Key\"\nbody = \"envelope\"\nbatch = 50\n"
      "headers = { X-A = \"1\", X-B = \"two words\" }\n"
      "expect = { statuses = [202, 207], header = \"X-Ingest: fleet-*\", body = \"*ok*\" }\n"
      "in_flight = 4\ntimeout = \"5s\"\nconnect_timeout = \"2s\"\nresponse_bytes = \"64KiB\"\n"
      "tls_ca = \"/ca\"\ntls_cert = \"/cert\"\ntls_key = \"/key\"\nproxy = \"socks5h://proxy:1080\"\n"
      "proxy_login_file = \"/pl\"\nbearer_file = \"/b\"\nverify_url = \"https://ingest.example/held\"\n");
  const HttpTargetOptions& http = config.options();
  EXPECT_EQ(http.method, "PATCH");
  EXPECT_EQ(http.key_header, "X-Key");
  EXPECT_EQ(http.body, HttpBody::envelope);
  EXPECT_EQ(http.batch, 50u);
  EXPECT_EQ(http.headers, (std::vector<Header>{{"X-A", "1"}, {"X-B", "two words"}}));
  EXPECT_EQ(http.expect.statuses, (std::vector<int>{202, 207}));
  EXPECT_EQ(http.expect.header, "X-Ingest");
  EXPECT_EQ(http.expect.header_value, "fleet-*");
  EXPECT_EQ(http.expect.body, "*ok*");
  EXPECT_EQ(http.client.window, 4u);
  EXPECT_EQ(http.client.deadline, 5s);
  EXPECT_EQ(http.client.connect_limit, 2s);
  EXPECT_EQ(http.client.response_bytes, 64u << 10);
  EXPECT_EQ(http.client.tls_ca, "/ca");
  EXPECT_EQ(http.client.tls_cert, "/cert");
  EXPECT_EQ(http.client.tls_key, "/key");
  EXPECT_EQ(http.client.proxy, "socks5h://proxy:1080");
  EXPECT_EQ(http.proxy_login_file, "/pl");
  EXPECT_EQ(http.bearer_file, "/b");
  EXPECT_EQ(config.verify_url(), "https://ingest.example/held");
}

TEST(ConfigHttp, InTheClear_OnlyToThisMachine) {
  for (const char* url : {"http://127.0.0.1:8080/in", "http://localhost/in", "http://[::1]:8080", "HTTP://127.9.9.9"}) {
    const LoadedConfig loaded = parse_config(kGood + kTarget + "url = \"" + url + "\"\n");
    ASSERT_TRUE(loaded.ok()) << findings_text(loaded.errors);
    EXPECT_FALSE(factory_of<HttpTargetFactory>(loaded.config.targets[0]).options().client.https_only) << url;
  }
  for (const char* url : {"http://ingest.example/", "http://192.0.2.1/", "http://localhost.example/",
                          "http://198.51.100.1", "http://127.0.0.1.example/", "http://[::2]/", "HTTP://hub/"}) {
    EXPECT_EQ(findings_text(parse_config(kGood + kTarget + "url = \"" + url + "\"\n").errors),
              "h.toml:15: target.url: must use https:// unless the host is loopback; on a trusted network, set "
              "allow_plain_http = true\n")
        << url;
  }
  const std::pair<const char*, std::string> causes[] = {
      {"", "has no host; "},
      {"ftp://h/", ""},
      {"https://", "has no host; "},
      {"https//h/", "has a malformed scheme; "},
      {"https://user:pw@h/", "contains a login; "},
      {"https://h/#part", "has a fragment; "},
      {"https://h:0/", "has an invalid port; "},
      {"https://h:70000/", "has an invalid port; "},
      {"https://h /", "contains a space; "},
      {"https://[::1/", "has a '[' without a ']'; "},
      {"https://h/\\u0001", "contains a character that must be written as %XX; "}};
  for (const auto& [url, cause] : causes) {
    EXPECT_EQ(findings_text(parse_config(kGood + kTarget + "url = \"" + url + "\"\n").errors),
              "h.toml:15: target.url: " + cause + "must be like \"https://host/path\", without a login or a fragment\n")
        << url;
  }
}

TEST(ConfigHttp, AllowPlainHttp_AdmitsAnotherMachine_ButDoesNotChangeTheDefaultScheme) {
  for (const auto& [url, address] : {std::pair{"http://influxdb:8086{path}{query}", "http://influxdb:8086"},
                                     std::pair{"influxdb/{site}", "https://influxdb:443"},
                                     std::pair{"localhost:8086{path}", "http://localhost:8086"}}) {
    const LoadedConfig loaded = parse_config(kGood + kTarget + "allow_plain_http = true\nurl = '" + url + "'\n");
    ASSERT_TRUE(loaded.ok()) << findings_text(loaded.errors);
    const HttpTargetFactory factory = factory_of<HttpTargetFactory>(loaded.config.targets[0]);
    EXPECT_EQ(factory.address(), address);
    EXPECT_EQ(factory.options().client.https_only, std::string_view(address).starts_with("https"));
  }
}

TEST(ConfigHttp, BadTemplatesAndKeptHeaders_AreRefusedWithTheCause) {
  const std::pair<std::string, const char*> cases[] = {
      {"url = 'https://{site}.example/'", "variable in its host"},
      {"url = 'https:/{path}'", "a scheme and a host"},
      {"url = 'https://{path}'", "has no host"},
      {"url = 'https://hub{1}/'", "variable in its host"},
      {"url = 'https://hub/{Path}'", "unknown variable"},
      {"url = 'https://hub/{path'", "unknown variable"},
      {"url = 'https://hub/a}{path}'", "must be written as %XX"},
      {"url = 'https://hub{query}{path}'", "text after {query}"},
      {"url = 'https://hub{query}&{query}'", "{query} twice"},
      {"url = 'https://hub/..{path}'", "in its path"},
      {"url = 'https://hub{path}#a'", "has a fragment"},
      {"url = 'http://hub{path}'", "allow_plain_http"},
      {"url = 'http://127.0.0.1{path}'\nproxy = 'http://elsewhere:3128'", "must be a loopback address"},
      {kUrl + "keep_headers = ['authorization']", "never passed on"},
      {kUrl + "keep_headers = ['Holdfast-*']", "never passed on"},
      {kUrl + "keep_headers = ['ce-*-id']", "must be a header name"},
      {kUrl + "keep_headers = ['']", "must be a header name"}};
  for (const auto& [keys, cause] : cases) {
    const std::string said = findings_text(parse_config(kGood + kTarget + keys + '\n').errors);
    EXPECT_NE(said.find(cause), std::string::npos) << keys << '\n' << said;
  }
}

TEST(ConfigHttp, BatchOfLines_WarnsOfRepeats) {
  const std::string lines = kGood + kTarget + kUrl + "body = 'lines'\n";
  EXPECT_EQ(findings_text(parse_config(lines).warnings), "");
  EXPECT_NE(findings_text(parse_config(lines + "batch = 10\n").warnings).find("must tolerate repeats"),
            std::string::npos);
}

TEST(ConfigHttp, OnThisMachine_NotThroughAProxyElsewhere) {
  const std::string here = kGood + kTarget + "url = \"http://127.0.0.1:8080/in\"\n";
  EXPECT_EQ(findings_text(parse_config(here + "proxy = \"http://gateway:3128\"\n").errors),
            "h.toml:16: target.proxy: must be a loopback address because url is one (url: line 15)\n");
  EXPECT_EQ(findings_text(parse_config(here + "proxy = \"http://127.0.0.1:3128\"\n").errors), "");
}

struct Bad {
  const char* more;
  const char* said;
};

// Each addition, and all that must be said of it.
const Bad kBad[] = {
    {"method = \"DELETE\"\n",
     "h.toml:16: target.method: \"DELETE\" is invalid; must be one of \"POST\", \"PUT\", \"PATCH\", \"GET\"\n"},
    {"method = \"GET\"\n",
     "h.toml:16: target.method: \"GET\" has no body, so it needs {query} in url and body = \"raw\"\n"},
    {"key_header = \"Two words\"\n", "h.toml:16: target.key_header: must be a header name, like \"X-Fleet\"\n"},
    {"key_header = \"Content-Length\"\n", "h.toml:16: target.key_header: is a reserved header; choose another name\n"},
    {"headers = { proxy-authorization = \"Bearer x\" }\n",
     "h.toml:16: target.headers.proxy-authorization: is a reserved header; choose another name\n"},
    {"headers = { Holdfast-Site = \"x\" }\n",
     "h.toml:16: target.headers.Holdfast-Site: is a reserved header; choose another name\n"},
    {"headers = { X = \"a\\r\\nb\" }\n",
     "h.toml:16: target.headers.X: must be a header value: no control characters, no space at either end\n"},
    {"headers = { idempotency-key = \"a\" }\n",
     "h.toml:16: target.headers: must not set the idempotency key header \"idempotency-key\"\n"},
    {"headers = \"X: y\"\n",
     "h.toml:16: target.headers: is a string; must be a table of strings, { name = \"text\" }\n"},
    {"body = \"xml\"\n",
     "h.toml:16: target.body: \"xml\" is invalid; must be one of \"raw\", \"envelope\", \"lines\", "
     "\"influx\"\n"},
    {"body = \"envelope\"\ncontent_type = \"a/b\"\n",
     "h.toml:17: target.content_type: requires body = \"raw\" or \"lines\" (body: line 16)\n"},
    {"content_type = \"text\"\n", "h.toml:16: target.content_type: must be a media type, like \"text/plain\"\n"},
    {"batch = 5\n", "h.toml:16: target.batch: needs body = \"envelope\" or \"lines\"; raw bodies cannot be batched\n"},
    {"batch = 0\n", "h.toml:16: target.batch: must be from 1 to 10,000\n"},
    {"in_flight = 257\n", "h.toml:16: target.in_flight: must be from 1 to 256\n"},
    {"timeout = \"0s\"\n", "h.toml:16: target.timeout: must be from 1 s to 1 h\n"},
    {"response_bytes = \"1B\"\n", "h.toml:16: target.response_bytes: must be from 1.0 KiB to 64.0 MiB\n"},
    {"expect = { statuses = [] }\n", "h.toml:16: target.expect.statuses: is empty; add an entry or remove the key\n"},
    {"expect = { statuses = [302] }\n", "h.toml:16: target.expect.statuses: must be from 200 to 299\n"},
    {"expect = { statuses = [\"OK\"] }\n",
     "h.toml:16: target.expect.statuses: \"OK\" is not a whole number; must be from 200 to 299\n"},
    {"expect = { header = \"two words: x\" }\n",
     "h.toml:16: target.expect.header: must be like \"X-Ingest\" or \"X-Ingest: fleet-*\"\n"},
    {"expect = { body = \"\" }\n",
     "h.toml:16: target.expect.body: must be 1 to 1024 bytes; '*' stands for any bytes\n"},
    {"expect = { status = 200 }\n",
     "h.toml:16: target.expect.status: unknown key in [target.expect]; did you mean `statuses`?\n"},
    {"bearer_file = \"~/token\"\n",
     "h.toml:16: target.bearer_file: begins with '~', which is not expanded; write ${HOME} or the full path\n"},
    {"bearer_file = \"/a\"\nbasic_file = \"/b\"\n",
     "h.toml:17: target.basic_file: conflicts with bearer_file; keep one of them (bearer_file: line 16)\n"},
    {"tls_cert = \"/a\"\n",
     "h.toml:12: target.tls_key: is missing; set both tls_cert and tls_key (tls_cert: line 16)\n"},
    {"tls_key = \"/a\"\n",
     "h.toml:12: target.tls_cert: is missing; set both tls_cert and tls_key (tls_key: line 16)\n"},
    {"proxy = \"http://u:p@proxy:1\"\n",
     "h.toml:16: target.proxy: contains a login; must be like \"http://proxy:3128\", \"https://proxy:3128\" or "
     "\"socks5h://proxy:1080\", "
     "without a login\n"},
    {"proxy_login_file = \"/a\"\n", "h.toml:16: target.proxy_login_file: requires proxy\n"},
    {"verify_url = \"http://h/\"\n",
     "h.toml:16: target.verify_url: must use https:// unless the host is loopback; on a trusted network, set "
     "allow_plain_http = true\n"},
    {"verify_url = \"https://h{path}\"\n", "h.toml:16: target.verify_url: cannot have variables; remove them\n"},
    {"compression = \"gzip\"\nheaders = { content-encoding = \"gzip\" }\n",
     "h.toml:17: target.headers: must not set Content-Encoding with compression or body = \"lines\"; remove it\n"},
    {"directory = \"/x\"\n",
     "h.toml:16: target.directory: unknown key in [target]; valid keys: add_time, allow_discard, allow_plain_http, "
     "backlog_bytes, backlog_records, "
     "basic_file, batch, bearer_file, body, compression, connect_timeout, content_type, default_path, "
     "duplicate_on, expect, fresh_share, gather, "
     "header_files, headers, ignores_repeats, in_flight, keep_headers, "
     "keep_order, key_header, method, name, oauth2, order, order_by_path, point, proxy, "
     "proxy_login_file, "
     "records_per_second, reject_on, relay, required, "
     "response_bytes, timeout, tls_ca, tls_cert, tls_key, type, uplinks, url, verify_url, window, window_bytes\n"},
};

TEST(ConfigHttp, EachFault_NamesLineAndKey) {
  for (const Bad& bad : kBad) {
    EXPECT_EQ(findings_text(parse_config(kGood + kTarget + kUrl + bad.more).errors), bad.said) << bad.more;
  }
  EXPECT_EQ(findings_text(parse_config(kGood + kTarget).errors),
            "h.toml:12: target.url: is missing; it has no default\n");
}

TEST(ConfigHttp, AWindowThatIsTooSmallForItsRequests_IsWarnedOf) {
  const LoadedConfig loaded = parse_config(kGood + kTarget + kUrl + "body = \"envelope\"\nbatch = 100\n");
  EXPECT_EQ(findings_text(loaded.warnings),
            "h.toml:12: target.window: is less than in_flight times batch, which limits concurrency; raise it (batch: "
            "line 17)\n");
}

TEST(ConfigHttp, ItsFiles_AreLookedAt) {
  const TemporaryDirectory directory;
  std::ofstream(directory / "two") << "a\nb\n";
  std::ofstream(directory / "one") << "token\n";
  const auto look = [&](const std::string& more) {
    LoadedConfig loaded = parse_config(kGood + kTarget + kUrl + more);
    EXPECT_TRUE(loaded.ok()) << findings_text(loaded.errors);
    Findings findings;
    check_surroundings(loaded.config, findings);
    std::string text;
    for (const Finding& finding : findings.errors()) {
      if (finding.key.starts_with("target.")) text += "error " + finding.key + "\n";
    }
    for (const Finding& finding : findings.warnings()) {
      if (finding.key.starts_with("target.")) text += "warning " + finding.key + "\n";
    }
    return text;
  };
  EXPECT_EQ(look("bearer_file = \"" + (directory / "one") + "\"\n"), "");
  EXPECT_EQ(look("bearer_file = \"" + (directory / "none") + "\"\n"), "warning target.bearer_file\n");
  EXPECT_EQ(look("basic_file = \"" + (directory / "two") + "\"\n"), "error target.basic_file\n");
  EXPECT_EQ(look("tls_ca = \"" + (directory / "none") + "\"\n"), "warning target.tls_ca\n");
}

TEST(ConfigHttp, Rules_AreOneTableOrSeveral) {
  const HttpRules rules =
      read(
          "duplicate_on = { statuses = [409] }\n"
          "reject_on = [{ statuses = [500], body = 'Code: 27,*' }, { statuses = [403], header = 'X-Filter' }]\n")
          .options()
          .rules;
  ASSERT_EQ(rules.duplicate.size(), 1u);
  EXPECT_EQ(rules.duplicate[0].statuses, std::vector<int>{409});
  ASSERT_EQ(rules.reject.size(), 2u);
  EXPECT_EQ(rules.reject[0].body, "Code: 27,*");
  EXPECT_EQ(rules.reject[1].header, "X-Filter");
}

TEST(ConfigHttp, Authorization_MayHaveAnyScheme) {
  EXPECT_EQ(read("headers = { Authorization = 'Token abc' }\n").options().headers.size(), 1u);
  EXPECT_EQ(read("header_files = { Authorization = '/a', X-Key = '/b' }\n").options().header_files.size(), 2u);
}

TEST(ConfigHttp, UnsafeRulesAndConflictingHeaders_AreRefused) {
  for (const auto& [more, error] : {std::pair{"duplicate_on = { statuses = [409, 503] }", "would lose records"},
                                    {"duplicate_on = { statuses = [400], body = '*' }", "would lose records"},
                                    {"duplicate_on = { statuses = [303] }", "would lose records"},
                                    {"duplicate_on = { statuses = [425] }", "would lose records"},
                                    {"duplicate_on.statuses = [200]\nexpect.body = 'ok'", "would lose records"},
                                    {"duplicate_on = [409]", "must be written as"},
                                    {"reject_on = { body = 'bad' }", "statuses: is missing"},
                                    {"header_files = { Host = '/a' }", "choose another"},
                                    {"header_files = { idempotency-key = '/a' }", "already set"},
                                    {"header_files = { X-Key = '/a' }\nheaders = { x-key = 'b' }", "already set"},
                                    {"header_files = { authorization = '/a' }\nbearer_file = '/b'", "keep one"},
                                    {"headers = { Authorization = 'a' }\nbasic_file = '/b'", "keep one"}}) {
    EXPECT_NE(findings_text(parse_config(kGood + kTarget + kUrl + more).errors).find(error), std::string::npos) << more;
  }
}

TEST(ConfigHttp, WritePathOfInfluxDb_ImpliesItsBody) {
  const auto body_for = [](const std::string& url, const char* more = "") {
    const LoadedConfig loaded = parse_config(kGood + kTarget + "url = 'https://h" + url + "'\n" + more);
    EXPECT_EQ(findings_text(loaded.errors) + findings_text(loaded.warnings), "") << url;
    return dynamic_cast<const HttpTargetFactory&>(*loaded.config.targets.back().factory).options().body;
  };
  for (const char* url : {"/write?db=a", "/write?db=a{query}", ":8086/write", "/api/v2/write", "/api/v3/write_lp"})
    EXPECT_EQ(body_for(url), HttpBody::influx) << url;
  for (const char* url : {"/write", "/api/v1/write", "/api/v1/prom/write?db=a", "{path}{query}"})
    EXPECT_EQ(body_for(url), HttpBody::raw) << url;
  EXPECT_EQ(body_for("/write?db=a", "headers = { Content-Encoding = 'gzip' }"), HttpBody::raw);
}

}  // namespace
}  // namespace holdfast
