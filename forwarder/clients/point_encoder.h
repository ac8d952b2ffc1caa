// Turns a message into a point of InfluxDB's line protocol (docs/reference/targets/http.md). The HTTP target is in
// the core and knows only this interface; forwarder/clients/points implements it. Threads: any.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "forwarder/target.h"

namespace holdfast {

class ConfigTable;

class PointEncoder {
 public:
  virtual ~PointEncoder() = default;

  // Whether the payload, which is the envelope's own or its decoded form, is for append(). Line protocol is not.
  virtual bool takes(const Envelope& envelope, ByteView payload) const = 0;
  // Appends the point with its time in nanoseconds and a line feed, or else appends nothing and returns a
  // rejection or a hold. `payload` is the record's own or its decoded form. A retry gives the same bytes.
  virtual std::optional<Outcome> append(const Delivery& delivery, ByteView payload, Bytes& out) const = 0;
  // Whether `point.time` is set.
  virtual bool reads_time() const = 0;
};

// Reads the target's table `point`, which may be missing. The feature "points" defines it.
std::shared_ptr<const PointEncoder> read_point_encoder(ConfigTable& target, const std::string& site);
// The same for the core. Null in a program without the feature.
std::shared_ptr<const PointEncoder> read_point_encoder_if_built(ConfigTable& target, const std::string& site);

}  // namespace holdfast
