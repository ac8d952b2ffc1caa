// How far each stream has gone on, as its sources were told: what the ledger may forget. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "spool/arrival.h"
#include "spool/ledger/floor_history.h"

namespace holdfast {

// What a source was told by its server, source by source.
class ToldFloors {
 public:
  // `streams`: one for each source; a source that is silent may know what others of its stream do not (R57).
  explicit ToldFloors(std::vector<std::string> streams) : streams_(std::move(streams)) {}

  void note(const std::string& source, const StreamFloor& floor, Nanoseconds now);

  // By stream. Where a source is silent it is not known what has gone; what the others have acknowledged may go when
  // there is too much: a source that is held for ever does not fill the disk.
  std::map<std::string, PositionFloor> positions() const;
  // Ids that were remembered since may come again.
  Nanoseconds ids_since() const;

 private:
  struct Told {
    StreamFloor floor;
    std::optional<Nanoseconds> acknowledged;  // all that was committed until then; running time
  };
  std::vector<std::string> silent() const;  // streams, one for each source that has not said anything

  const std::vector<std::string> streams_;
  std::map<std::string, Told> told_;  // by source
};

}  // namespace holdfast
