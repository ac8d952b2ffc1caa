if(NOT TARGET PkgConfig::odbc)
  return()
endif()

# The ODBC driver that connects the oracle target to H2. Tests that need it are skipped if it is not built.
add_library(h2_driver MODULE h2_driver.cc)
target_include_directories(h2_driver SYSTEM PRIVATE ${odbc_INCLUDE_DIRS})
add_dependencies(holdfast_test_support h2_driver)

# These cases run a second time, through Debian's ODBC drivers.
set(cases_target "*Inbox_Claims*:*.Insert*:*.Append*:*.Upsert*:*EveryKind*:*Poison*:*Altered*:*Beyond*:*NoColumn*")
set(cases_value "*EverySource*:*EveryType*:*Json*:*TimeZone*")
set(cases_fault "*AnswerIsLost*:*GaveUp*:*WithinTheLimit/Postgres:*WrongPassword*:*MissingDatabase*:*TheNameAnd*")
set(cases_deployment "Mysql.ServerDefaults*:*RowThatA*/Direct:*RefusedLogin*/Direct")
set(cases_rows "*EveryMode*:*Conflict*:*ReadBack*:*Tills*")
foreach(suite target value rows fault deployment)
  set(program forwarder_sql_${suite}_test)
  add_entry(${program}_odbc_whole ${program} TIER full ARGUMENTS --gtest_filter=${cases_${suite}}
            ENVIRONMENT HOLDFAST_TEST_ODBC=1)
endforeach()
add_entry(forwarder_sql_target_test_odbc forwarder_sql_target_test ARGUMENTS --gtest_filter=${cases_target} --sample
          ENVIRONMENT HOLDFAST_TEST_ODBC=1)
