# The field test; docs/development/testing.md says how to run it.
function(add_field_test name program seeds)
  add_test(NAME ${name} COMMAND ${run_test} ${CMAKE_CURRENT_SOURCE_DIR}/run.sh --seeds ${seeds}
           --program $<TARGET_FILE:${program}> --clock-library $<TARGET_FILE:staged_clock> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS "field;repeat" SKIP_RETURN_CODE 77 TIMEOUT 900)
endfunction()

add_field_test(field holdfast 1..4 --jobs 2)
