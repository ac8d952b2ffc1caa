// What `image prepare` asks of a source whose input would be copied with the image, so that each clone would send it
// again under its own site. Its factory derives from ImagedSource.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "spool/base/result.h"

namespace holdfast {

// The list of the files that a directory source has sent and kept. An image keeps it, unlike a source's other state.
inline std::string kept_list_name(std::string_view source) {
  return "files-" + std::string(source) + ".state";
}

class ImagedSource {
 public:
  virtual ~ImagedSource() = default;
  // The paths of the files that prepare_for_image() would delete. Changes nothing.
  virtual std::vector<std::string> stored_files() const = 0;
  // Requires a stopped service, an empty spool and the source's state. Durable, and may be repeated.
  virtual Result<void> prepare_for_image() const = 0;
};

}  // namespace holdfast
