#include "appliance/intake/sources/nats/nats_cli.h"

#include "appliance/base/quoting.h"
#include "forwarder/net/nats_url.h"
#include "spool/base/ascii.h"

namespace holdfast {

NatsCli::NatsCli(std::string_view url, std::string_view domain) {
  const std::string servers = join_each(parse_nats_url(url).value_or(std::vector<NatsEndpoint>()), ",", place_of);
  prefix_ = "nats --server " + shell_word(servers);
  if (!domain.empty()) prefix_ += " --js-domain " + shell_word(domain);
}

std::string NatsCli::command(std::initializer_list<std::string_view> words) const {
  std::string text = '`' + prefix_;
  for (const std::string_view word : words) text += ' ' + shell_word(word);
  return text + '`';
}

}  // namespace holdfast
