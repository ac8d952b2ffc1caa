#include "tests/support/net/certificates.h"

#include <fmt/format.h>

#include <cstdlib>
#include <fstream>

#include "spool/base/check.h"

namespace holdfast {
namespace {

void run(const std::string& command) {
  CHECK(std::system((command + " >/dev/null 2>&1").c_str()) == 0);
}

}  // namespace

CertificateAuthority::CertificateAuthority() : ca_(directory_ / "ca.pem"), key_(directory_ / "ca.key") {
  run(
      fmt::format("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30"
                  " -subj /CN=test-ca -keyout {} -out {}",
                  key_, ca_));
}

CertificateAuthority::Pair CertificateAuthority::issue(const std::string& file_name, const std::string& names,
                                                       int days) {
  if (days < 0) return issue_between(file_name, names, "20200101000000Z", "20210101000000Z");
  const Pair pair{directory_ / (file_name + ".pem"), directory_ / (file_name + ".key")};
  const std::string request = directory_ / (file_name + ".csr");
  const std::string extension = directory_ / (file_name + ".ext");
  std::ofstream(extension) << "subjectAltName=" << names << "\nextendedKeyUsage=serverAuth,clientAuth\n";
  run(fmt::format("openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN={} -keyout {} -out {}",
                  file_name, pair.key, request));
  run(fmt::format("openssl x509 -req -in {} -CA {} -CAkey {} -CAcreateserial -days {} -extfile {} -out {}", request,
                  ca_, key_, days, extension, pair.certificate));
  return pair;
}

// Only `openssl ca` can set a start date in OpenSSL 3.0. It signs the request that issue() leaves.
CertificateAuthority::Pair CertificateAuthority::issue_between(const std::string& file_name, const std::string& names,
                                                               const std::string& from, const std::string& until) {
  Pair pair = issue(file_name, names);
  const std::string base = directory_ / file_name;
  std::ofstream(base + ".index").flush();
  std::ofstream(base + ".cnf") << fmt::format(
      "[ca]\ndefault_ca=own\n[own]\ndatabase={0}.index\nserial={0}.serial\ndefault_md=sha256\npolicy=any\n"
      "[any]\ncommonName=supplied\n",
      base);
  run(fmt::format("openssl ca -batch -notext -rand_serial -config {0}.cnf -in {0}.csr -extfile {0}.ext -cert {1}"
                  " -keyfile {2} -outdir {3} -startdate {4} -enddate {5} -out {6}",
                  base, ca_, key_, directory_.path(), from, until, pair.certificate));
  return pair;
}

}  // namespace holdfast
