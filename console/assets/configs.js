// Filters the fields of a config form and highlights the edited ones. The form also works without this script.
for (const form of document.querySelectorAll(".configs")) {
  const rows = [...form.querySelectorAll(".config")];
  const markEdited = row => {
    const input = row.querySelector("[name^='config.']"), was = row.querySelector("[name^='was.']");
    row.classList.toggle("edited", input.value !== (was?.value ?? "") || !!row.querySelector("[name^='remove.']:checked"));
  };
  for (const row of rows) {
    markEdited(row);
    row.addEventListener("input", () => markEdited(row));
  }

  const filter = form.querySelector(".config-filter");
  if (!filter) continue;
  filter.hidden = false;
  filter.addEventListener("keydown", event => event.key === "Enter" && event.preventDefault()); // Enter would submit the form.
  filter.addEventListener("input", event => {
    const text = event.target.value.trim().toLowerCase();
    for (const row of rows) row.hidden = !row.firstElementChild.textContent.toLowerCase().includes(text);
    if (text) form.querySelector("details").open = true;
  });
}

// The ACL form offers only the operations that apply to the selected resource type.
for (const operations of document.querySelectorAll(".operations")) {
  const type = operations.closest("form").elements.resource_type;
  const update = () => {
    const valid = operations.getAttribute("data-" + type.value.toLowerCase()).split(" ");
    for (const box of operations.querySelectorAll("input")) box.parentElement.hidden = box.disabled = !valid.includes(box.value);
  };
  type.addEventListener("change", update);
  update();
}
