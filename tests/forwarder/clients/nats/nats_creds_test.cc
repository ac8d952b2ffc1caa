// Credentials files as `nsc` makes them, against a server in operator mode: what most hubs ask for.
#include <gtest/gtest.h>

#include <fstream>
#include <string>

#include "crypto/nkey.h"
#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/code.h"
#include "tests/support/saved_forms.h"
#include "tests/support/servers/nats_server.h"
#include "tests/support/temporary_directory.h"

namespace holdfast {
namespace {

// Made for this test, and of no use elsewhere. None of them expires.
constexpr const char* kOperator =
    "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5LW5rZXkifQ.eyJqdGkiOiJMSlRHN1NSUjNLU0RDVEdVWkFNQlRNWlhHVU9aWUxHW"
    "EtBVFdWQTVLWldEMktKVk1KRkJRIiwiaWF0IjoxNTc3ODM2ODAwLCJpc3MiOiJPQVFWTDNIWVRIQ1JQNU82U0daNlFKWjdRTVhGV"
    "0ZQM0JQTVhXR1JPUkJXNVZaSlJYWjNTNTVPRyIsIm5hbWUiOiJvcCIsInN1YiI6Ik9BUVZMM0hZVEhDUlA1TzZTR1o2UUpaN1FNW"
    "EZXRlAzQlBNWFdHUk9SQlc1VlpKUlhaM1M1NU9HIiwibmF0cyI6eyJ0eXBlIjoib3BlcmF0b3IiLCJ2ZXJzaW9uIjoyfX0.i7Wvl"
    "HyxedoPXE0H-FEcIbKvzAgj9NKjB7wjSOeMvMMaPlLCbuCumnfQp8SOTQ74QKytjhngRY7j7Xjj21LSBw";
constexpr const char* kAccountKey = "AB5HWREPRV2T7WJ2FFO5FKFPA6EQIKF7L57QVNMT53OGGNSRV3EANVRI";
constexpr const char* kAccount =
    "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5LW5rZXkifQ.eyJqdGkiOiJYSUlBVktJRjJZN09HMlMzRzJHRFgyQ1NBSlpCWFpTW"
    "ElMMzJMRENGUVRaM0k0T0FQNjVRIiwiaWF0IjoxNTc3ODM2ODAwLCJpc3MiOiJPQVFWTDNIWVRIQ1JQNU82U0daNlFKWjdRTVhGV"
    "0ZQM0JQTVhXR1JPUkJXNVZaSlJYWjNTNTVPRyIsIm5hbWUiOiJhY2MiLCJzdWIiOiJBQjVIV1JFUFJWMlQ3V0oyRkZPNUZLRlBBN"
    "kVRSUtGN0w1N1FWTk1UNTNPR0dOU1JWM0VBTlZSSSIsIm5hdHMiOnsibGltaXRzIjp7InN1YnMiOi0xLCJkYXRhIjotMSwicGF5b"
    "G9hZCI6LTEsImltcG9ydHMiOi0xLCJleHBvcnRzIjotMSwid2lsZGNhcmRzIjp0cnVlLCJjb25uIjotMSwibGVhZiI6LTF9LCJ0e"
    "XBlIjoiYWNjb3VudCIsInZlcnNpb24iOjJ9fQ.LImsjw5RDoAcCpSp3o7UAGTOK6sGL1mW6BXph0oHXixWSmcZEdDEpN9KpvwBxn"
    "Ev9o_ZG_ePCEBg8j3zkdz_Bw";
constexpr const char* kUser =
    "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5LW5rZXkifQ.eyJqdGkiOiJBUTVTU0tRUktSTzJPTUgyWEZBMk1ENFFFRE1WTE1XR"
    "DVTVURJS0pDMkU3NDVDRU5aVjRBIiwiaWF0IjoxNTc3ODM2ODAwLCJpc3MiOiJBQjVIV1JFUFJWMlQ3V0oyRkZPNUZLRlBBNkVRS"
    "UtGN0w1N1FWTk1UNTNPR0dOU1JWM0VBTlZSSSIsIm5hbWUiOiJ1Iiwic3ViIjoiVUNaSkZaREtPWUJCWVY3S1ZYM1dDVzc1NVo0U"
    "UpGVkVDVzJXTVZEM0hLVEVaNk9MNlhRTkc0QzIiLCJuYXRzIjp7InB1YiI6e30sInN1YiI6e30sInN1YnMiOi0xLCJkYXRhIjotM"
    "SwicGF5bG9hZCI6LTEsInR5cGUiOiJ1c2VyIiwidmVyc2lvbiI6Mn19.x9T06T36NywIzm1L8Vml7sBU1obPY-kCrC8j3VFETc-E"
    "mRqpyF0INjenFUuupZTp-dRuggpbFS7vylp1K-FtDg";
constexpr const char* kUserSeed = "SUAH5JSMEL6IHWSF6TET6UZDNPM6NT65CMXJPNVCBVFLQP74N3LCRUJTCU";
// Of an account that the server does not know.
constexpr const char* kStranger =
    "eyJ0eXAiOiJKV1QiLCJhbGciOiJlZDI1NTE5LW5rZXkifQ.eyJqdGkiOiJQVFgzSUtTWkVSWUJON0NUVTJUUlhFVzI0RTVDT1lYQ"
    "1BSSk9WS0lPVENEQTVNVEI3NDNRIiwiaWF0IjoxNTc3ODM2ODAwLCJpc3MiOiJBRE01RlRDWU1HQUsyQ01WU0pCRDdCSFVYRFdFS"
    "FRFNFNKWVpVMjM2UDdWTFEyWk1BUjJBWUtSMyIsIm5hbWUiOiJ1Iiwic3ViIjoiVUJXVU5ZMkxCSlVWQUZRQVo2VzNSV1FRTFlDV"
    "lE1R0xXUTZRQ0JYTzJLTEE3UEhMWElVQlJWREEiLCJuYXRzIjp7InB1YiI6e30sInN1YiI6e30sInN1YnMiOi0xLCJkYXRhIjotM"
    "SwicGF5bG9hZCI6LTEsInR5cGUiOiJ1c2VyIiwidmVyc2lvbiI6Mn19.dmF3r_NMLkSpQ09we8-X4_QLgEuvjvv5y4MQzDaxOGev"
    "lRLRDNCb54pOLYDbxj3jg858UncMvhibV0oB6TxKBA";
constexpr const char* kStrangerSeed = "SUAPYXLO7WVA7KMUUYLLI65NIPJPEMPDW7CMFHCETNNXNPBZUZUGBEFSVM";

std::string creds(const std::string& user, const std::string& seed) {
  return "-----BEGIN NATS USER JWT-----\n" + user + "\n------END NATS USER JWT------\n\n" +
         "-----BEGIN USER NKEY SEED-----\n" + seed + "\n------END USER NKEY SEED------\n";
}

TEST(NatsCreds, OfAUser_AreTaken_AndAreReadAnewForEachConnection) {
  const std::string accounts = std::string("{ ") + kAccountKey + ": " + kAccount + " }";
  NatsServer server(
      {.jetstream = false,
       .extra = std::string("operator: ") + kOperator + "\nresolver: MEMORY\nresolver_preload: " + accounts});
  const TemporaryDirectory directory;
  NatsOptions options;
  options.url = server.url();
  options.client_name = "test";
  options.creds_file = directory / "hub.creds";

  std::ofstream(options.creds_file) << creds(kUser, kUserSeed);
  // Many times: the library leaves a greeting in some hundred unsigned.
  for (int i = 0; i < 200; ++i) {
    const auto connection = NatsConnection::connect(options);
    ASSERT_TRUE(connection.ok()) << connection.error().text;
  }

  std::ofstream(options.creds_file) << creds(kStranger, kStrangerSeed);
  const auto refused = NatsConnection::connect(options);
  ASSERT_FALSE(refused.ok());
  EXPECT_STREQ(code_of(refused.error()), "credentials_refused") << refused.error().text;
  EXPECT_EQ(refused.error().text.find(kStrangerSeed), std::string::npos);

  std::ofstream(options.creds_file) << creds(kUser, kUserSeed);
  EXPECT_TRUE(NatsConnection::connect(options).ok());

  for (const std::string& text : saved_forms(creds(kUser, kUserSeed), /*padded=*/true)) {
    std::ofstream(options.creds_file) << text;
    EXPECT_TRUE(NatsConnection::connect(options).ok()) << text;
  }
}

// "connected", or the code of the failure.
std::string login_with(const NatsOptions& options, const std::string& file, const std::string& text) {
  std::ofstream(file) << text;
  const auto connection = NatsConnection::connect(options);
  return connection.ok() ? "connected" : code_of(connection.error());
}

TEST(NatsLogin, SeedFile_IsTakenHoweverItWasSaved) {
  const NatsServer server({.jetstream = false, .nkeys = {nkey_public(kUserSeed).value_or("")}});
  const TemporaryDirectory directory;
  NatsOptions options;
  options.url = server.url();
  options.nkey_file = directory / "seed";
  for (const std::string& text : saved_forms(kUserSeed, /*padded=*/true))
    EXPECT_EQ(login_with(options, options.nkey_file, text), "connected") << text;
  EXPECT_EQ(login_with(options, options.nkey_file, kStrangerSeed), "credentials_refused");
  EXPECT_EQ(login_with(options, options.nkey_file, std::string(kUserSeed).substr(0, 50)), "file_unusable");
}

TEST(NatsLogin, Password_ComesFromAFileOrTheUrl) {
  const std::string password = R"(p@ss/w%41"\ x)";
  const NatsServer server({.jetstream = false,
                           .extra = "authorization { users: [{ user: u, password: '" + password +
                                    "' }, { user: v, password: 'p@ss/w' }] }"});
  const TemporaryDirectory directory;
  NatsOptions options;
  for (const char* login : {"v:p@ss/w", "v:p%40ss%2Fw"}) {
    options.url = "nats://" + std::string(login) + "@127.0.0.1:" + std::to_string(server.port());
    EXPECT_TRUE(NatsConnection::connect(options).ok()) << login;
  }
  options.url = server.url();
  options.user = "u";
  options.password_file = directory / "password";
  for (const std::string& text : saved_forms(password, /*padded=*/false))
    EXPECT_EQ(login_with(options, options.password_file, text), "connected") << text;
  EXPECT_EQ(login_with(options, options.password_file, password + " \n"), "credentials_refused");
  EXPECT_EQ(login_with(options, options.password_file, "\n"), "file_unusable");
}

TEST(NatsLogin, Token_ComesFromAFile) {
  const NatsServer server({.jetstream = false, .extra = "authorization { token: 'to:ken' }"});
  const TemporaryDirectory directory;
  NatsOptions options;
  options.url = server.url();
  options.token_file = directory / "token";
  for (const std::string& text : saved_forms("to:ken", /*padded=*/true))
    EXPECT_EQ(login_with(options, options.token_file, text), "connected") << text;
  EXPECT_EQ(login_with(options, options.token_file, "other"), "credentials_refused");
}

}  // namespace
}  // namespace holdfast
