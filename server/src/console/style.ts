// The tag makes the formatter treat the text as CSS.
const css = String.raw;

/** The console's additions to Pico. They are a module because `tsc` copies no other files. */
export const STYLE = css`
  :root:not([data-theme]) {
    --pico-font-size: 93.75%;
    --pico-border-radius: 0.4rem;
    --pico-form-element-spacing-vertical: 0.45rem;
    --pico-form-element-spacing-horizontal: 0.8rem;
    --pico-muted-color: light-dark(#586174, #9aa4b8);
    --pico-form-element-placeholder-color: var(--pico-muted-color);
    --pico-primary-hover-background: #02659a;
    --text: light-dark(#373c44, #c2c7d0);
    --page: light-dark(#f5f7fa, #11151d);
    --surface: light-dark(#fff, #1a202b);
    --line: light-dark(#dfe3eb, #2c3547);
    --tint: light-dark(#e5f1f9, #15334a);
    --good: light-dark(#14643a, #7ddba3);
    --warn: light-dark(#7a4b00, #f3c46c);
    --bad: light-dark(#ad2318, #ffa198);
    --alarm: #b3261e;
    background: var(--page);
    scroll-padding-top: 5rem;
  }
  h1 {
    margin: 0;
    font-size: 1.6rem;
  }
  h2 {
    margin: 0 0 0.75rem;
    font-size: 1.15rem;
  }
  p:last-child {
    margin-bottom: 0;
  }
  small {
    display: block;
    color: var(--pico-muted-color);
  }
  bdi {
    overflow-wrap: anywhere;
    white-space: pre-wrap;
  }
  /* A session id or an address moves to the next line whole, and breaks only if no line fits it. */
  .whole {
    display: inline-block;
    max-width: 100%;
  }
  /* It also sets the minimum width of its column, except for a host name, which can be too long. */
  .whole:not(.host) {
    overflow-wrap: break-word;
  }
  .unbroken bdi {
    white-space: nowrap;
  }
  a :is(bdi, .whole) {
    text-decoration: inherit;
  }
  @media (width >= 52rem) {
    :is(table:not(.stacked), .where) wbr {
      display: none;
    }
  }
  time {
    white-space: nowrap;
    font-variant-numeric: tabular-nums;
  }
  section {
    margin-bottom: 1.5rem;
  }
  dl {
    display: grid;
    grid-template-columns: max-content minmax(0, 1fr);
    gap: 0.2rem 1.25rem;
  }
  dt,
  .muted,
  .lead {
    color: var(--pico-muted-color);
  }
  dd {
    margin: 0;
  }
  /* Stacked combining marks would otherwise paint over the neighbouring text. */
  dd,
  td,
  .what,
  .where {
    overflow: clip;
    overflow-clip-margin: 4px;
  }
  :is(a, button, summary, input, select):focus-visible,
  details summary:focus-visible:not([role]) {
    outline: 2px solid var(--pico-primary);
    outline-offset: 2px;
    box-shadow: none;
  }
  [tabindex="-1"]:focus {
    outline: none;
  }
  .id {
    font-family: var(--pico-font-family-monospace);
    font-size: 0.85rem;
  }
  .good {
    --tone: var(--good);
  }
  .warn {
    --tone: var(--warn);
  }
  .bad {
    --tone: var(--bad);
  }

  /* Layout */
  .shell {
    display: grid;
    grid-template-columns: 15.5rem minmax(0, 1fr);
    min-height: 100vh;
  }
  .side {
    position: sticky;
    top: 0;
    display: flex;
    flex-direction: column;
    gap: 1.25rem;
    height: 100vh;
    padding: 1.5rem 1rem;
    border-right: 1px solid var(--line);
    background: var(--surface);
  }
  .skip {
    position: absolute;
    top: 0.5rem;
  }
  .skip:not(:focus) {
    clip-path: inset(50%);
  }
  .brand {
    display: flex;
    align-items: center;
    gap: 0.5rem;
    font-size: 1.1rem;
    font-weight: 700;
  }
  .caller {
    margin: 0;
    font-size: 0.9rem;
  }
  .brand img {
    width: 1.75rem;
  }
  nav {
    flex-direction: column;
    gap: 0.15rem;
  }
  nav a {
    padding: 0.45rem 0.75rem;
    border-radius: var(--pico-border-radius);
    color: var(--text);
    text-decoration: none;
  }
  nav a:hover {
    background: var(--page);
  }
  nav a[aria-current] {
    background: var(--tint);
    color: var(--pico-primary-hover);
  }
  .connection {
    display: grid;
    justify-items: start;
    gap: 0.2rem;
    margin-top: auto;
  }
  main {
    max-width: 80rem;
    padding: 1.5rem 2rem 3rem;
  }
  main.alone {
    max-width: 38rem;
    margin: 15vh auto 0;
  }
  main.alone h1 {
    margin-bottom: 1rem;
  }
  .bar {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0.5rem 1rem;
    margin-bottom: 0.6rem;
  }
  .bar > :first-child {
    flex: auto;
    min-width: 0;
    margin: 0;
  }
  .card,
  .devices,
  .empty,
  table {
    border: 1px solid var(--line);
    border-radius: 0.6rem;
    background: var(--surface);
  }
  .card {
    padding: 1rem 1.25rem;
  }

  /* Controls */
  button,
  button[type] {
    margin: 0;
    white-space: nowrap;
  }
  button.quiet {
    border-color: var(--line);
    background: var(--surface);
    color: var(--text);
  }
  button.quiet:hover {
    border-color: currentcolor;
  }
  button.red {
    color: var(--bad);
  }
  button.danger {
    border-color: var(--alarm);
    background: var(--alarm);
  }
  button[aria-disabled="true"] {
    opacity: 0.5;
    cursor: default;
  }
  .filters {
    display: flex;
    flex-wrap: wrap;
    align-items: end;
    gap: 0.75rem;
    margin-bottom: 1.5rem;
  }
  .filters label {
    flex: 1 1 9rem;
    max-width: 22rem;
    margin: 0;
    font-size: 0.9rem;
  }
  .filters label > :is(input, select):not([type]) {
    margin-bottom: 0;
  }
  .filters :is(input, select, button) {
    height: 2.5rem;
  }
  .card .filters {
    margin: 1rem 0 0;
  }
  .card .notice {
    margin: 1rem 0 0;
  }
  label.check input:not(:checked) {
    border-color: var(--pico-muted-color);
  }
  label.check {
    margin-bottom: 0.75rem;
  }
  label.check small {
    margin: 0 0 0 2rem;
  }
  .pager,
  .actions {
    display: flex;
    align-items: center;
    justify-content: end;
    gap: 0.75rem;
    margin-top: 1rem;
  }
  .pager[hidden] {
    display: none;
  }
  dialog > article {
    max-width: 35rem;
    padding: 1.5rem;
    border-radius: 0.6rem;
    /* The sticky buttons cover the bottom. */
    scroll-padding-block: 0.5rem 5.5rem;
  }
  dialog .actions {
    position: sticky;
    bottom: -1.5rem;
    margin-block: 0 -1.5rem;
    padding-block: 1rem 1.5rem;
    background: var(--pico-card-background-color);
  }
  /* Scrolling to a field should not hide whose sessions are revoked. */
  @media (height < 30rem) {
    dialog > article {
      padding-top: 0.75rem;
      scroll-padding-bottom: 4rem;
    }
    dialog .actions {
      padding-block: 0.5rem;
    }
  }
  dialog fieldset {
    min-width: 0;
    margin: 0;
  }

  /* States */
  .badge {
    display: inline-block;
    padding: 0.1rem 0.6rem;
    border-radius: 1rem;
    background: color-mix(in srgb, var(--tone) 12%, var(--surface));
    color: var(--tone);
    font-size: 0.8rem;
    font-weight: 600;
    white-space: nowrap;
  }
  .notice {
    margin-bottom: 1rem;
    padding: 0.75rem 1rem;
    border-left: 4px solid var(--tone);
    border-radius: var(--pico-border-radius);
    background: color-mix(in srgb, var(--tone) 10%, var(--surface));
  }
  .notice :is(strong, a) {
    color: var(--tone);
  }
  .notice p {
    margin: 0.15rem 0 0;
  }
  .notice button {
    margin-top: 0.6rem;
  }
  .banner {
    position: sticky;
    z-index: 1;
    top: 0.5rem;
    margin-bottom: 1.25rem;
    padding: 0.65rem 1rem;
    border-radius: var(--pico-border-radius);
    background: var(--alarm);
    color: #fff;
  }
  .empty {
    padding: 2.5rem 1.5rem;
    text-align: center;
  }
  .empty + small {
    margin-top: 1rem;
  }
  .empty p {
    margin: 0.25rem 0 0;
    color: var(--pico-muted-color);
  }
  .samples {
    display: flex;
    flex-wrap: wrap;
    gap: 0.25rem 0.9rem;
  }

  /* Devices */
  .devices {
    display: grid;
    grid-template-columns: 3.25rem minmax(0, 5fr) minmax(min-content, 3fr) minmax(0, 2fr) auto;
    column-gap: 1rem;
    padding: 0;
  }
  .devices .device {
    display: grid;
    grid-column: 1 / -1;
    grid-template-columns: subgrid;
    align-items: center;
    gap: 0.25rem 1rem;
    margin: 0;
    padding: 0.9rem 1.25rem;
    list-style: none;
  }
  .device + .device {
    border-top: 1px solid var(--line);
  }
  .device svg {
    fill: none;
    stroke: var(--pico-primary);
    stroke-width: 1.5;
    stroke-linecap: round;
    stroke-linejoin: round;
  }
  .device .act {
    display: flex;
    align-items: center;
    gap: 0.5rem;
  }
  .device details {
    grid-column: 2 / -1;
    margin: 0;
    font-size: 0.9rem;
  }
  .device details summary:not([role]) {
    width: fit-content;
    color: var(--pico-primary);
    line-height: 1.6rem;
  }
  .device details summary::after {
    height: 1.6rem;
    margin-left: 0.2rem;
  }
  .device details[open] > summary {
    margin-bottom: 0.4rem;
  }

  /* Tables */
  table {
    border-collapse: separate;
    overflow: hidden;
  }
  th,
  td {
    padding: 0.55rem 1rem;
    border-color: var(--line);
    background: none;
    vertical-align: top;
  }
  thead th {
    border-bottom-width: 1px;
    color: var(--pico-muted-color);
    font-size: 0.85rem;
    white-space: nowrap;
  }
  td {
    min-width: 6.5rem;
  }
  tr:last-child td {
    border-bottom: 0;
  }
  table.stacked {
    thead {
      position: absolute;
      clip-path: inset(50%);
      width: 1px;
      overflow: hidden;
    }
    tr {
      display: block;
      padding: 0.6rem 0;
    }
    tr + tr {
      border-top: 1px solid var(--line);
    }
    td {
      display: flex;
      flex-wrap: wrap;
      gap: 0 0.5rem;
      padding-block: 0.1rem;
      border: 0;
    }
    td > div {
      flex: 1;
    }
    td::before {
      width: 6rem;
      content: attr(data-label) / "";
      color: var(--pico-muted-color);
      font-size: 0.85rem;
      line-height: 1.5rem;
    }
    time small {
      display: inline;
    }
  }
  .numbers > :not(.stacked) :is(th, td):not(:first-child) {
    text-align: right;
    font-variant-numeric: tabular-nums;
  }

  /* Charts */
  .figures {
    grid-template-columns: repeat(4, minmax(0, 1fr));
    gap: 1rem;
  }
  .figures dd {
    font-size: 1.75rem;
    font-weight: 700;
  }
  .charts {
    display: grid;
    grid-template-columns: repeat(2, minmax(0, 1fr));
    gap: 0 1rem;
  }
  .charts .card {
    margin-bottom: 1rem;
  }
  .charts h2 {
    margin: 0;
  }
  .chart {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    gap: 0.4rem 0.6rem;
    margin-top: 1.25rem;
    color: var(--pico-muted-color);
    font-size: 0.8rem;
  }
  .chart .x,
  .chart .y {
    display: flex;
    justify-content: space-between;
  }
  .chart .x {
    grid-column: 2;
  }
  .chart .y {
    flex-direction: column;
    line-height: 0;
    text-align: right;
  }
  .chart svg:not(:root) {
    width: 100%;
    height: 10rem;
    overflow: visible;
    fill: var(--pico-primary);
  }
  .chart path {
    fill: none;
    stroke: var(--line);
    vector-effect: non-scaling-stroke;
  }
  .chart .line {
    stroke: var(--pico-primary);
    stroke-width: 2.5;
    stroke-linecap: round;
    stroke-linejoin: round;
  }

  @media (width < 70rem) {
    .shell {
      grid-template: auto 1fr / minmax(0, 1fr);
    }
    .side {
      position: static;
      flex-flow: row wrap;
      align-items: center;
      gap: 0.75rem;
      height: auto;
      padding: 0.75rem 1rem;
      border-right: 0;
      border-bottom: 1px solid var(--line);
    }
    nav {
      display: grid;
      flex: 100%;
      order: 1;
      grid-template-columns: repeat(auto-fit, minmax(7.5rem, 1fr));
    }
    nav a {
      padding-inline: 0.2rem;
      font-size: 0.9rem;
      text-align: center;
    }
    .connection {
      flex: auto;
      justify-items: end;
      gap: 0;
      margin: 0;
      text-align: right;
    }
    .wide {
      display: none;
    }
    main {
      padding: 1rem 1rem 2rem;
    }
  }
  @media (width < 52rem) {
    .filters label {
      max-width: none;
    }
    .filters button {
      flex: 100%;
    }
    .figures {
      grid-template-columns: repeat(2, minmax(0, 1fr));
    }
    .charts {
      grid-template-columns: minmax(0, 1fr);
    }
    .bar a + button {
      margin-left: auto;
    }
    .devices {
      display: block;
    }
    .devices .device {
      grid-template-columns: 2rem minmax(min-content, 1fr) auto;
      gap: 0.4rem 0.75rem;
      padding-inline: 1rem;
    }
    .device .what {
      grid-column: 2 / -1;
    }
    .device .where,
    .device .when {
      grid-column: 2;
    }
    .device .act {
      grid-area: 2 / 3 / 4;
      flex-direction: column;
    }
    .device dl {
      display: block;
    }
    .device dd {
      margin-bottom: 0.4rem;
    }
    .numbers > :not(.stacked) :is(th, td) {
      min-width: 0;
      padding: 0.5rem 0.3rem;
      font-size: 0.75rem;
    }
  }
`;
