// Looks for a record in every directory of files. For identities that nothing else remembers: until files and index
// have been compared after a start (R46), and when the ledger had to forget (R84).
#pragma once

#include <optional>

#include "spool/engine/state/storage.h"

namespace holdfast {

// The header of the one that is in custody; of what no row knows of, only when it is on the medium (R86). `lot`: the
// caller's, under whose lock this is called.
Result<std::optional<FrameHeader>> search_files(Storage& storage, Catalog& catalog, FileLot& lot, const RecordId& id);

}  // namespace holdfast
