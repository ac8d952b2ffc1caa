// Chooses the consumer's name when the configuration gives none (docs/reference/sources/nats.md).
//
// Each site gets its own name: readers of one consumer divide its messages, and acknowledgements cross leaf node
// connections. That name depends only on the site and on what the server has, so it survives a lost spool.
//
// A renamed device keeps its consumer, and writes its new site into the description. Copies of one spool have the same
// former site, so they compete for that consumer: the last to write keeps it, and the others create their own.
//
// Threads: one; leaf_network and is_inherited may be called from any.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "appliance/intake/sources/nats/nats_source_options.h"

namespace holdfast {

// Which consumer a spool has read a stream through.
enum class ReadThrough : std::uint8_t { none, default_name, unique_name };

class ConsumerNaming {
 public:
  // `options` must outlive it. `take_denied_request` is as in SourceHealth.
  ConsumerNaming(const NatsSourceOptions& options, std::function<std::string()> take_denied_request)
      : options_(options), take_denied_request_(std::move(take_denied_request)) {}

  // The name to bind to. `shared`: another site is known to use the `current` name.
  // `first_bind`: only then is a consumer taken over from a former site, so that two devices cannot take turns.
  Result<std::string> choose_consumer(NatsConnection& connection, const StreamInfo& stream, const std::string& current,
                                      bool shared, bool first_bind, ReadThrough used);
  // Not empty: the chosen consumer must be renamed to this.
  const std::string& rename_to() const { return rename_to_; }
  // Whether holdfast chose this name for another site than the current one.
  bool is_inherited(const std::string& name) const;
  // Whether the chosen consumer must get kept_description() before it is used.
  bool must_mark(const ConsumerConfig& chosen) const;
  std::string kept_description() const { return kKeptByDescription + options_.site; }
  // The chosen consumer cannot be marked, so it must be renamed. Returns false if that is not possible either.
  bool rename_instead();
  bool lost_to_other_site() const { return lost_to_other_site_; }  // as of the last choice
  std::string replacement_name(const std::string& current) const;  // empty: the name must not change
  std::string rename_advice(const StreamInfo& stream, const std::string& current) const;
  bool leaf_network() const { return leaf_network_; }

 private:
  // The consumer that has, or would have, a name made from the current site.
  struct OwnName {
    std::string name;
    bool exists = false;
  };
  // `listed` are the stream's consumers. `name` is the one to use if none of them is this site's.
  Result<OwnName> find_own_name(NatsConnection& connection, const std::vector<std::string>& listed, std::string name,
                                bool first_bind);
  // A consumer that this device used under a former site.
  Result<std::optional<ConsumerInfo>> find_inherited(NatsConnection& connection, const StreamInfo& stream,
                                                     const std::vector<std::string>& listed, bool own_exists,
                                                     bool first_bind);
  std::optional<ConsumerInfo> find_marked(NatsConnection& connection, const StreamInfo& stream,
                                          const std::vector<std::string>& listed);
  bool is_former_site(const std::string& site) const;
  // Nothing if the consumer does not exist, or the user may not ask.
  Result<std::optional<ConsumerInfo>> inspect(NatsConnection& connection, const std::string& name);
  // The response; nothing if the user may not send this request.
  Result<std::optional<std::string>> ask_if_permitted(NatsConnection& connection, const std::string& subject);

  const NatsSourceOptions& options_;
  const std::function<std::string()> take_denied_request_;
  std::atomic<bool> leaf_network_ = false;  // the server has a domain, or is a named leaf node
  std::string rename_to_, own_name_;
  bool lost_to_other_site_ = false;
  bool may_list_consumers_ = false, unique_name_denied_ = false;
};

}  // namespace holdfast
