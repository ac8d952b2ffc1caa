// What the tables of a database hold of given records, asked for over a session of its own (readback.h).
//
// A record's rows are found by the effect's key; in a table without one by a column that holds the key of the delivery;
// and where there is none either, by a column of the payload that begins with the run and the record's number
// (certification_mark.h), for which the whole table is read. Else its claim in the inbox stands for them, and they stay
// when it is removed, which is then an error. Their content is compared with a column of the payload, else with the
// digest; where there is neither, or a column that keeps something else than what it is given (jsonb), they count as
// sent.
#pragma once

#include <memory>

#include "forwarder/readback.h"
#include "forwarder/targets/sql/model/sql_dialect.h"

namespace holdfast {

// `open` replaces the dialect's own client library.
std::unique_ptr<Readback> make_sql_readback(const SqlDialect& dialect, SqlTargetOptions options, OpenSql open = {});

}  // namespace holdfast
