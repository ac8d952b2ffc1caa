# The readings test; docs/development/testing.md says how to run it.
function(add_readings_test tier name)
  add_test(NAME ${name}
           COMMAND ${run_test} ${CMAKE_CURRENT_SOURCE_DIR}/run.sh --program $<TARGET_FILE:holdfast> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS readings SKIP_RETURN_CODE 77 TIMEOUT 900)
  add_to_tier(${tier} ${name} NEEDS holdfast)
endfunction()

# VictoriaMetrics is a large package, and MariaDB is slow to set up.
add_readings_test(default readings --seeds 1..24 --destinations influxdb,postgres,thingsboard)
add_readings_test(extended readings_extended --seeds 25..84)
